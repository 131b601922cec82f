// Who counts what: votes, servers that store an entry, or answers to the heartbeats that a read waits for.
// The servers tell all of it. Here it is only counted.

import { readsAt } from "./clients.js";
import { isCommitted, isConfiguration, isOutside } from "./state.js";

export function isNewestLeader(name, servers) {
  const leaders = Object.values(servers).filter(({ role }) => role === "leader");
  return leaders.includes(servers[name]) && leaders.every(({ term }) => term <= servers[name].term);
}

// Return what `name` counts at a time, in two forms, and who has said yes; undefined if it counts nothing. With
// `isOfVotes`, of a leader what has elected it.
export function counted(name, state, time, isOfVotes = false) {
  const server = state.servers[name];
  const yes = (values, test) => Object.keys(values ?? {}).filter((each) => test(values[each]));
  // What was decided just now stays in sight.
  const isScene = time <= state.scene?.t;
  const seen = isScene ? state.scene.shows : time;
  const isNew = (since) => seen - since < 2 * state.took;
  const hasJustWon = isNew(server.won) && !(server.decided?.at > server.won);
  const hasRival = Object.values(state.servers).some((other) => other !== server && other.role === "leader" && other.term === server.term);
  // Once a rival has committed, its votes are old news, except to a caption that explains the two leaders.
  const hasMovedOn = !isScene && server.log.some(({ index, term }) => term === server.term && index <= server.commit);
  if (server.role === "candidate" || (server.role === "leader" && (isOfVotes || (hasRival && !hasMovedOn) || hasJustWon))) {
    return { what: "votes", title: `votes for ${name}`, yes: yes(server.votes, Boolean) };
  }
  if (server.role !== "leader") return undefined;
  if (readsAt(state, name, time)) return { what: "still leader", title: `${name} is confirmed by`, yes: [name, ...(server.confirm ?? [])] };
  const { decided } = server;
  const isDecided = isNew(decided?.at);
  // A leader counts for entries of its own term only.
  const isOwn = ({ term: of }) => of === server.term;
  const entry = isDecided ? server.commit : server.log.find((each) => each.index > server.commit && isOwn(each))?.index;
  // The commit may have removed a server, and its matchIndex with it (§6).
  const storing = (wanted) => yes({ ...(isDecided && decided.by.match), ...server.match }, (index) => index >= wanted);
  // An older entry that a majority stores is not committed by that (§5.4.2).
  const old = !isDecided && storing(entry).length < 2 && server.log.findLast((each) => !isOwn(each));
  const isMajority = (servers) => councils(server, servers).every(({ isEnough }) => isEnough);
  // Without a rule, matchIndex may count a server whose log has another entry there. That is no copy.
  const copies = (index) => storing(index).filter((each) => !hasAnother(state.servers[each], server, index));
  const count = (index, by) => ({ what: `entry ${index}`, title: `entry ${index} is stored by`, yes: copies(index), by });
  if (old && !isCommitted(state, old) && isMajority(storing(old.index))) {
    const why = isMajority(copies(old.index)) && { title: `entry ${old.index}, from term ${old.term}, is stored by`, old: old.term };
    return { ...count(old.index, server), ...why };
  }
  return entry ? count(entry, isDecided ? decided.by : server) : undefined;
}

// Whether the logs of two servers have different entries at an index.
function hasAnother(one, other, index) {
  const [term, wanted] = [one, other].map((server) => server?.log.find((entry) => entry.index === index)?.term);
  return term !== undefined && wanted !== undefined && term !== wanted;
}

// What to call a server's only configuration. Another server may still use C_old,new, or have a newer one in its log.
function configurationName({ members, log, start }, state) {
  const servers = state.names.filter((name) => !isOutside(state, name)).map((name) => state.servers[name]);
  const joint = servers.find((server) => server.new_members);
  if (joint) return String(joint.members) === String(members) ? "C_old" : "C_new";
  const latest = (entries) => entries.findLast(isConfiguration)?.index;
  return servers.some((other) => latest(other.log) > (latest(log) ?? start)) ? "C_old" : "members";
}

// The configurations that decide for a server: one, or C_old and C_new. Each with its members, those that agree, and
// whether that is enough.
export function councils(server, yes, state = undefined) {
  const { members, new_members: joining, needs } = server;
  const sets = joining ? [["C_old", members], ["C_new", joining]] : [[state && configurationName(server, state), members ?? []]];
  return sets.map(([name, set], index) => {
    const agree = set.filter((member) => yes.includes(member));
    return { name, set, agree, text: `${agree.length} of ${set.length}`, isEnough: agree.length >= needs[index] };
  });
}

// Python, and in it the project: its threaded servers run here. Each thread is a WebAssembly stack of its own.

const root = new URL("../", import.meta.url);
// What is loaded (bytes, as they are unpacked), and how many modules Python then imports. Of the time, each takes about half.
const [BYTES, MODULES] = [12.6e6, 215];
const SIGNS_EVERY = 500; // ms
const done = { bytes: 0, modules: 0, at: 0, isReady: false };

// While this loads, tell how much is done. Later, tell that a run goes on: Python is not in a loop that has no end.
function goesOn(what, amount) {
  if (what) done[what] += amount;
  if (performance.now() < done.at + SIGNS_EVERY && !what) return;
  done.at = performance.now();
  postMessage({ share: Math.min(1, done.bytes / BYTES / 2 + done.modules / MODULES / 2) });
}

const fail = (advice) => postMessage({ failed: advice });
// Where Python comes from, once site.json has said it.
let home = root;

// Count what arrives. And report what doesn't: without its WebAssembly, Pyodide waits forever.
const download = self.fetch;
self.fetch = async (address, ...more) => {
  const response = await download(address, ...more).catch(() => undefined);
  if (!response?.ok) {
    const error = new Error(`The browser can’t load ${String(address).split("/").at(-1)}. Check the network, and click again.`);
    if (!done.isReady) fail(error.message);
    throw error;
  }
  const transform = (chunk, stream) => {
    goesOn("bytes", chunk.length);
    stream.enqueue(chunk);
  };
  // Browsers insist on this type, and not every server knows it.
  const headers = String(address).endsWith(".wasm") ? { "Content-Type": "application/wasm" } : response.headers;
  return new Response(response.body.pipeThrough(new TransformStream({ transform })), { headers });
};

// What threads.py needs. A thread that waits is a sign that the run goes on.
self.promiseToWake = () => {
  goesOn();
  return Promise.withResolvers();
};
self.startStack = async (run) => {
  await null;
  await run.callPromising().finally(() => run.destroy());
};
self.importing = () => goesOn("modules", 1);

async function unpack(python, name) {
  const file = await fetch(new URL(name, root));
  python.unpackArchive(await file.arrayBuffer(), "zip", { extractDir: "/raft" });
}

async function load() {
  const { pyodide } = await (await fetch(new URL("site.json", root))).json();
  home = new URL(pyodide, root);
  const { loadPyodide } = await import(`${home}pyodide.mjs`);
  const python = await loadPyodide({ indexURL: home.href });
  // Each line of pytest's is a sign, too.
  python.setStdout({ batched: () => goesOn() });
  await unpack(python, "raft.zip");
  await python.runPythonAsync(`
import js, os, sys, types
os.chdir("/raft")
sys.path.insert(0, "/raft")
sys.meta_path.insert(0, types.SimpleNamespace(find_spec=lambda *_: js.importing()))
from raft_threads.learn.site.browser import answers, threads`);
  done.isReady = true;
  postMessage({ ready: true });
  return python;
}

const loaded = load();
loaded.catch((error) => {
  console.error(error);
  fail(`Check that your network and any content blocker let you reach ${home.hostname}, and click again. The browser’s console has the details.`);
});
let hasTests = false;

async function answer({ id, name, question }) {
  try {
    const python = await loaded;
    if (name === "check" && !hasTests) {
      await unpack(python, "tests.zip");
      await python.runPythonAsync("import pytest");
      hasTests = true;
    }
    goesOn();
    postMessage({ id, answer: await python.globals.get("answers").answer.callPromising(name, question) });
  } catch (error) {
    postMessage({ id, error: error.message });
  }
}

// One question at a time: while threads wait, Python could begin with another one.
let last = Promise.resolve();
onmessage = ({ data }) => (last = last.then(() => answer(data)));

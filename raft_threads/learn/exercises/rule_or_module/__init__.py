"""Write one rule or one module in a copy of the project. It may import what `exercises` may, and `section_5`."""

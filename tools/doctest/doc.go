// Package doctest runs the examples of the README, the tour and the data type guides, and compares
// their output with the output that the pages show. It has only tests.
//
// Every code block of such a page must have one of these forms:
//
//   - Shell commands after "$ ", each followed by its output. A command runs once, or, with a
//     comment that starts with "# repeat until", until its output matches.
//   - Commands after "> ", each followed by its reply. They run in one session of "cairn cli".
//   - A "python" block, whose output is in the next block, of the language "text".
//   - Any block directly after the line "<!-- not run: REASON -->".
//
// The entire output must match, except for elapsed times. A "…" stands for any text within a line
// or, on a line of its own, for any number of lines. A command must fail exactly if the page shows
// an error.
package doctest

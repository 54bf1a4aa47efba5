// Package manual tests the pages in docs/, and follows their examples as a reader would.
//
// Its API may change at any time.
//
// In the README, start/ and guides/, every fenced block is one of these:
//
//   - A file, whose first line is a comment with its name. Some command must use it. A YAML
//     file that none uses must instead pass "subak config check" at the end of the page.
//   - A session, marked "console". Lines that begin with "$ " are commands, and the other lines
//     must appear in the commands' output, in order. In those lines, "..." matches any text.
//   - A proxy configuration from testbed/proxies, whose tests run it with that proxy.
//   - Codex CLI's settings from testbed/sdks, whose tests run it with them.
//
// Each page gets its own directory and free loopback ports, and a backend in place of
// 127.0.0.1:9000. A command that ends in "&" keeps running, until "kill %N" or the end of the page.
// A reader is slower than a test, so the other commands of a session are repeated until they print
// the output shown.
//
// Before a node stops, subak status must not warn there that a limit counts other requests than were meant.
//
// The commands of docs/operate/on-call.md run against three nodes, in oncall_slow_test.go.
//
// The guide to the Node.js and Python clients runs in make suite NAME=clients, which installs them.
// The Go code in the manual of the last release runs against this tree in make suite NAME=api.
// The guide to caches runs in make suite NAME=frontends, which takes the blocks from the page.
//
// # Generated tables
//
// Commands write the tables of simulated figures. "make suite NAME=tables" runs each command once, from the
// repository's root, and fails if it fails or if a page differs. FLAGS=-update rewrites the pages, and
// RUN=Tables/PAGE/HEADING selects blocks. A block begins with one of these lines:
//
//	<!-- output of: COMMAND -->            all of its standard output
//	<!-- paragraph "TEXT" of: COMMAND -->  the paragraph that begins with TEXT, and the indented ones after it
//	<!-- rows of: go test -v ... -->       a row for each t.Attr("row", "a | b"), below the page's own header
//
// It ends with the line "<!-- end of output -->". A block must be the same in every run, so it can have no wall times.
package manual

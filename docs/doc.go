// Package docs holds the manual, and the test that follows its examples as a reader would.
//
// In the README, start/ and guides/, every fenced block is one of these:
//
//   - A file, whose first line is a comment with its name. Some command must use it.
//   - A session, marked "console". Lines that begin with "$ " are commands, and the other lines
//     must appear in the commands' output, in order. In those lines, "..." matches any text.
//   - A proxy configuration from testbed/proxies, whose tests run it with that proxy.
//
// Each page gets its own directory and free loopback ports, and a backend in place of
// 127.0.0.1:9000. A command that ends in "&" keeps running, until "kill %N" or the end of the page.
// A reader is slower than a test, so the other commands of a session are repeated until they print
// the output shown.
//
// The guide to the Node.js and Python clients runs in make suite NAME=clients, which installs them.
package docs

// Package docs holds the manual, and the test that follows its examples as a reader would.
//
// In the README, start/ and guides/, every fenced block is one of these:
//
//   - A file, whose first line is a comment with its name. Some command must use it.
//   - A session, marked "console". Lines that begin with "$ " are commands, and the others must
//     appear in their output, in order. There, "..." stands for any text.
//   - A proxy's file from testbed/proxies, which runs it with that proxy.
//
// Each page has a directory and free loopback ports of its own, and a service at what it calls
// 127.0.0.1:9000. A command that ends in "&" keeps running, until "kill %N" or the end of the
// page. A reader is slower than a test, so the other commands of a session are repeated until
// they print what is shown.
package docs

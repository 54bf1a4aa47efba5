// Package clients tests the Node.js and Python clients, as installed from their packages, against
// real nodes and beside a real Redis. The Go tests start the servers, and run the applications and
// test suites in the folders node and python.
//
// Its API may change at any time.
//
// The tests need the build tag clients. make suite NAME=clients installs the packages and runs the tests.
package clients

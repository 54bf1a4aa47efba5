// Package machines tests a cluster whose machines vanish, hang, pause, change their addresses or sit
// behind firewalls. Real nodes run with the files and commands of subak init on an emulated network.
// The tests count the requests at an origin, and read what subak status tells an operator.
// ports_test.go calls a node's ports as another user, and from other machines.
// The suite sick compares what callers get beside a sick node with what they get beside a dead one.
// The package contains only tests; run them as root with make suite NAME=machines or NAME=sick.
//
// Its API may change at any time.
package machines

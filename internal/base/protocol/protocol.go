// Package protocol has the number that says which messages a node understands. Each node states it in its gossip
// metadata.
package protocol

// Number is the protocol of this version. Raise it when nodes begin to send something that the last release would
// misread, and send that only once every member states the new number.
const Number = 1

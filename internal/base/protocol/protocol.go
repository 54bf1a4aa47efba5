// Package protocol has the number that says which messages a node understands. Each node states it in its gossip
// metadata.
package protocol

// Number is the protocol of this version. Raise it when nodes begin to send something that a node with the present number
// would misread, and send that only once every member states the new number.
const Number = 1

package wire

// Reliability says which members the sender cannot rely on; see replication/demotion.go. It precedes a hello,
// and is left out if it is zero.
type Reliability struct {
	// Late lists the members whose link to the sender has recently failed, by their index in the hello's roster.
	Late Set
	// LacksParts is set if the sender may admit no request under a conserved limit.
	LacksParts bool
	// Demotes tells the receiver to stop owning keys.
	Demotes bool
}

// Code reads or writes the item. A reader must pass a zero Reliability.
func (r *Reliability) Code(c *Coder) {
	r.Late.code(c)
	c.flag(&r.LacksParts)
	c.flag(&r.Demotes)
}

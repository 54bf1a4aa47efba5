package bucket

// For the tests of leases that go the whole way of a request.

var (
	NewGroup        = newGroup
	PrepaidOf       = prepaidOf
	SharesOf        = sharesOf
	RunConcurrently = runConcurrently
	Set             = (*Group).set
	LeaseNow        = (*Group).leaseNow
	InStripes       = (*Group).inStripes
)

func (g *Group) Cores() int { return g.shape.cores }

func (g *Group) Word(class int) uint64 { return g.spent[1+class].used.Load() }

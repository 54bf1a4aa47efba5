package bucket

// These helpers are exported for the lease tests that go through package enforce.

var (
	Prepay          = prepay
	SharesOf        = sharesOf
	RunConcurrently = runConcurrently
	Set             = (*Group).set
	LeaseNow        = (*Group).leaseNow
	InStripes       = (*Group).inStripes
)

func (g *Group) Cores() int { return g.shape.cores }

func (g *Group) Word(class int) uint64 { return g.spent[1+class].used.Load() }

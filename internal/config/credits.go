package config

import (
	"fmt"
	"slices"

	"github.com/subak-io/subak/enforce/tenant"
)

// classCredits rejects a budget's credits setting if it is out of range or could have no effect.
func (k *checker) classCredits(path string, b *Budget) {
	path += ".credits"
	switch {
	case b.Credits == 0:
	case b.Credits < minCredits || b.Credits > tenant.MaxCredits:
		k.Fault(path, fmt.Sprintf("%v is not between 10s and 24h", b.Credits), "write 5m, or remove it")
	case len(b.Classes) < 2:
		k.Fault(path, "needs two classes or more", "for credits between tenants, write tenants: {credits: 5m}")
	case len(b.Classes) == 2 && !slices.ContainsFunc(b.Classes, func(c Class) bool { return c.Protect < Whole }):
		k.Fault(path, "has nothing to repay from, because both reservations are protected", "write protect: 50% on a class that borrows")
	}
}

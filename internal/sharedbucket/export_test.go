package sharedbucket

// The tests are in an external package, because they use package enforce, which imports this one.
const (
	KeptCapacityParts = keptCapacityParts
	AmountMax         = amountMax
)

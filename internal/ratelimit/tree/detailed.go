package tree

// Detailed reports whether the name from AppendMetric may hold values that the caller chose.
func (m Match) Detailed() bool {
	if m.leaf == nil || m.leaf.detailedMetric {
		return true
	}
	for n := m.leaf; n != nil; n = n.parent {
		if n.valueToMetric {
			return true
		}
	}
	return false
}

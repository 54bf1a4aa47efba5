package config

// allowsOnly rejects charging fields on a rule with allow: true. It accepts the default cost,
// because subak config print writes that field.
func (k frontendChecker) allowsOnly(path string, cost int64, fields ...string) {
	if cost != 1 {
		fields = append(fields, "cost")
	}
	for _, field := range fields {
		if at := path + "." + field; k.Given(at) {
			k.Fault(at, "has no effect, because the rule lets its requests pass without a charge", "remove it, or remove allow")
		}
	}
}

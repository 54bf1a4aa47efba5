package config

// allowsOnly refuses the fields that say what a request pays, on a rule that lets it pass for
// nothing. The default cost may stand there, because config print writes it.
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

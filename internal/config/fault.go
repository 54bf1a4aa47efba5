package config

import "github.com/subak-io/subak/internal/base/yamlfile"

// Fault is one mistake in the configuration.
type Fault = yamlfile.Fault

// Faults is every mistake of one configuration, by place.
type Faults = yamlfile.Faults

// newReport begins a report about the file main.
func newReport(main string) *yamlfile.Report {
	r := yamlfile.New(main, "start from the output of subak config example")
	r.RedactPath, r.TooLargeHint = withoutKey, "; for many keys, use plans or subak key set"
	r.Misplaced = misplaced
	return r
}

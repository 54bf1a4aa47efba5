package config

import "github.com/subak-io/subak/internal/base/yamlfile"

// Fault is one error in the configuration.
type Fault = yamlfile.Fault

// Faults lists all errors of a configuration, sorted by location.
type Faults = yamlfile.Faults

// newReport returns an empty error report for the configuration file named main.
func newReport(main string) *yamlfile.Report {
	r := yamlfile.New(main, "start from the output of subak config example")
	r.RedactPath, r.TooLargeHint = withoutKey, "; for many keys, use plans or subak key set"
	r.Misplaced, r.Misshapen = misplaced, misshapen
	r.Retired = []string{"admin.insecure"} // subak config print wrote it into every file
	return r
}

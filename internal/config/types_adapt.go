package config

import "time"

// Adapt configures how a budget's limit is lowered while its origin is overloaded.
type Adapt struct {
	// Min is the lowest fraction to which the limit is reduced, except during a pause that the
	// origin requests. An origin that can handle less stays overloaded. 0.1% to 99%. Default 5%.
	Min Percent `yaml:"min" default:"5%"`
	// Latency is the time to response headers above which the origin counts as overloaded. 1ms to
	// 1h. Default 0s: 1.75 times the measured latency without a queue, and at least 20 ms above it.
	Latency time.Duration `yaml:"latency,omitempty" default:"0s"`
}

// OrSwitch implements [yamlfile.OrSwitch].
func (Adapt) OrSwitch() {}

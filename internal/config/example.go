package config

import _ "embed"

//go:embed example.yaml
var example string

// Example is a complete configuration with a comment on every field. It loads
// without errors.
func Example() string { return example }

//go:embed short.yaml
var shortExample string

// ShortExample returns a complete configuration in ten lines: one node that limits the requests to
// one backend.
func ShortExample() string { return shortExample }

// Package schemas holds the descriptions that programs read: a JSON Schema of the
// configuration, and an OpenAPI description of the admin API.
//
// make reference writes both files from the types and their comments. They are stored because
// a binary has no comments to read.
package schemas

import _ "embed"

var (
	//go:embed subak.schema.json
	config string
	//go:embed openapi.json
	openAPI string
)

// Config is the JSON Schema of a configuration file.
func Config() string { return config }

// OpenAPI describes the admin API.
func OpenAPI() string { return openAPI }

// Package schemas embeds two machine-readable descriptions: the JSON Schema of the configuration
// and the OpenAPI description of the admin API.
//
// make reference generates both files from the Go types and their comments. They are checked in
// because comments are not available at run time.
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

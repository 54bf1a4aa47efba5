// Package yamlfile strictly decodes hand-written YAML files into structs, with errors that name the
// line and the fix. An unknown field, a value of the wrong kind or a number without its unit is
// always an error.
//
// Package config is its main user. parse.go and scan.go turn text into a tree, decode.go maps the
// tree onto structs, report.go collects errors, and reference.go expands references.
//
// # Model
//
// The structs are the schema, through reflection and the tags yaml:"name" and default:"text".
// Values are parsed from their source text, so that 0.3 never passes through a float. A type with
// UnmarshalText parses itself, and may return a [*ValueError] that includes a fix. An enumeration
// implements [Chooser].
//
// A value may refer to an environment variable or a file, as ${env:NAME} or ${file:PATH}. The
// caller resolves references through [Sources]. Messages show the reference instead of its value.
//
// Decoding continues after an error. A [Report] collects each [Fault] with its file, line, field
// path, problem and fix. Validation code adds errors by field path, without needing line numbers.
// Errors that merely follow from an earlier one are suppressed.
//
// # Limits
//
// Files are limited in bytes, lines, nesting, fields and values, and a panic in the YAML library
// becomes an error, so untrusted input is safe.
//
// A Report is not safe for concurrent use. Nothing else has state.
package yamlfile

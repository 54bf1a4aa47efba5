// Package yamlfile decodes YAML files that people write into structs. An unknown name, a
// value of the wrong kind or a number without its unit is an error, never ignored.
//
// # Model
//
// The structs are the schema: the decoder walks the YAML tree beside them by
// reflection and the tags yaml:"name" and default:"text". Values are read from
// their text in the file, so that 0.3 never passes through a float; types with
// an UnmarshalText read their own, and may return a [*ValueError] to say how
// to fix it. A text with a fixed set of values has a method Choices.
//
// A value may refer to a variable or a file, as ${env:NAME} or ${file:PATH}. The caller
// supplies the texts through [Sources], and messages show the reference in their place.
//
// Nothing stops at the first mistake. A [Report] collects every [Fault] with the
// file, the line, the path of the field, what is wrong and what to write
// instead; code that checks the decoded values adds errors by path and need not
// know lines. One mistake gives one message: follow-up errors are suppressed.
//
// # Bounds
//
// Files are bounded in bytes, lines, nesting, fields and values, and a panic of
// the YAML library becomes an error in the file, so untrusted input is safe.
//
// # Concurrency
//
// A Report belongs to one goroutine. Nothing else has state.
package yamlfile

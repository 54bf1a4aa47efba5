// Package tree parses the configuration files of envoyproxy/ratelimit, and finds the limit for a
// descriptor in the same way as that service.
//
// [Parse] converts a file to plain data (parse.go, yaml.go). [New] validates the data of all files
// and builds a [Tree] (tree.go), and [Tree.Match] searches it (match.go). A Tree is immutable, and
// safe for concurrent use.
//
// Every file that the original service accepts is accepted, even if it clearly contains a mistake,
// so that existing configurations keep working. Such mistakes are reported by [Tree.Warnings]
// (warn.go).
package tree

import (
	"errors"
	"fmt"
	"slices"
)

// Size limits of a configuration.
const (
	MaxBytes       = 16 << 20 // per file
	MaxDescriptors = 250_000  // over all files, with YAML aliases expanded
	MaxDepth       = 32       // nesting depth of descriptors
)

// Source is the content of a file, and its name for messages.
type Source struct {
	Name string
	Text []byte
}

// File holds the descriptors of one domain, before validation. Line numbers are 0 if the data did
// not come from a text file.
type File struct {
	Name, Domain string
	Line         int
	Descriptors  []Descriptor
	Warnings     []Diagnostic // about fields that have no effect, and were dropped while parsing
}

// Descriptor is a configured pattern for one entry of a request's descriptor. An empty Value
// matches every value, and * matches any text.
type Descriptor struct {
	Line        int
	Key, Value  string
	RateLimit   *RateLimit
	Descriptors []Descriptor

	Shadow, Quota, DetailedMetric, ValueToMetric, ShareThreshold bool

	Metadata map[string]any // contains only the types that encoding/json decodes to
}

// RateLimit is a rate_limit block, before validation.
type RateLimit struct {
	Line      int // 0 means the line of the enclosing descriptor
	Unit      string
	Requests  uint32
	Unlimited bool
	Name      string
	Replaces  []string
}

// Diagnostic is an error or a warning about a line of a configuration file.
type Diagnostic struct {
	File string
	Line int
	Text string // what is wrong, then "; fix: " and what to do
}

func (f Diagnostic) Error() string { return location(f.File, f.Line) + ": " + f.Text }

func location(file string, line int) string {
	if line == 0 {
		return file
	}
	return fmt.Sprintf("%s:%d", file, line)
}

// maxDiagnostics limits the length of a report, because a generated file tends to repeat the same
// error many times.
const maxDiagnostics = 20

// diagnostics collects up to maxDiagnostics entries, plus a final one that says that there are
// more.
type diagnostics struct{ list []Diagnostic }

func (n *diagnostics) add(file string, line int, format string, args ...any) {
	if len(n.list) > maxDiagnostics {
		return
	}
	// Skip duplicates, since every YAML alias repeats the errors of its anchor.
	f := Diagnostic{file, line, fmt.Sprintf(format, args...)}
	if slices.Contains(n.list, f) {
		return
	}
	if len(n.list) == maxDiagnostics {
		f.Text = "further problems are not shown; fix: correct the ones above, and check again"
	}
	n.list = append(n.list, f)
}

func (n *diagnostics) err() error {
	var errs []error
	for _, f := range n.list {
		errs = append(errs, f)
	}
	return errors.Join(errs...)
}

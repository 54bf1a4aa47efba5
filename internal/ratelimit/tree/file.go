// Package tree reads the configuration of envoyproxy/ratelimit, and finds the limit
// for a descriptor as that service does.
//
// [Parse] turns a file into plain data, and [New] checks what the data of all files
// means. A [Tree] never changes, so any number of goroutines may use it.
//
// What that service accepts is accepted, even if it is surely a mistake: a file that
// works today must go on working. Such things become [Tree.Warnings].
package tree

import (
	"errors"
	"fmt"
	"slices"
)

// Bounds on a configuration.
const (
	MaxBytes       = 16 << 20 // of one file
	MaxDescriptors = 250_000  // of all files, with aliases written out
	MaxDepth       = 32       // descriptors inside each other
)

// Source is the content of a file, and its name for messages.
type Source struct {
	Name string
	Text []byte
}

// File is the descriptors of one domain, as written. Lines are 0 if it came from no text.
type File struct {
	Name, Domain string
	Line         int
	Descriptors  []Descriptor
	Warnings     []Diagnostic // about text that has no effect, and so is not in this data
}

// Descriptor matches one entry of a request's descriptor. An empty Value matches
// every value, and a * in it any text.
type Descriptor struct {
	Line        int
	Key, Value  string
	RateLimit   *RateLimit
	Descriptors []Descriptor

	Shadow, Quota, DetailedMetric, ValueToMetric, ShareThreshold bool

	Metadata map[string]any // of the types that encoding/json decodes to
}

// RateLimit is a limit as written.
type RateLimit struct {
	Line      int // 0 stands for the line of its descriptor
	Unit      string
	Requests  uint32
	Unlimited bool
	Name      string
	Replaces  []string
}

// Diagnostic is one mistake, or one likely mistake.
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

// maxDiagnostics bounds a list of faults: a program that writes one mistake writes it everywhere.
const maxDiagnostics = 20

// diagnostics keeps the first faults, and one more that stands for all others.
type diagnostics struct{ list []Diagnostic }

func (n *diagnostics) add(file string, line int, format string, args ...any) {
	if len(n.list) > maxDiagnostics {
		return
	}
	// An alias repeats the faults of its anchor.
	f := Diagnostic{file, line, fmt.Sprintf(format, args...)}
	if slices.Contains(n.list, f) {
		return
	}
	if len(n.list) == maxDiagnostics {
		f.Text = "there is more from here on; fix: see to the above, and check again"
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

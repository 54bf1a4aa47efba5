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
	Warnings     []Fault // about text that has no effect, and so is not in this data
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

// Fault is one mistake, or one likely mistake.
type Fault struct {
	File string
	Line int
	Text string // what is wrong, then "; fix: " and what to do
}

func (f Fault) Error() string { return place(f.File, f.Line) + ": " + f.Text }

func place(file string, line int) string {
	if line == 0 {
		return file
	}
	return fmt.Sprintf("%s:%d", file, line)
}

// notesMax bounds a list of faults: a program that writes one mistake writes it everywhere.
const notesMax = 20

// notes keeps the first faults, and one more that stands for all others.
type notes struct{ faults []Fault }

func (n *notes) add(file string, line int, format string, args ...any) {
	if len(n.faults) > notesMax {
		return
	}
	// An alias repeats the faults of its anchor.
	f := Fault{file, line, fmt.Sprintf(format, args...)}
	if slices.Contains(n.faults, f) {
		return
	}
	if len(n.faults) == notesMax {
		f.Text = "there is more from here on; fix: see to the above, and check again"
	}
	n.faults = append(n.faults, f)
}

func (n *notes) err() error {
	var errs []error
	for _, f := range n.faults {
		errs = append(errs, f)
	}
	return errors.Join(errs...)
}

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
	Warnings     []string // about text that has no effect, and so is not in this data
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

// notesMax bounds the errors or warnings of one kind of work: a program that writes
// one mistake writes it everywhere.
const notesMax = 20

// notes collects messages that begin with a file and a line.
type notes struct {
	texts []string
	more  int
}

func (n *notes) add(file string, line int, format string, args ...any) {
	if len(n.texts) == notesMax {
		n.more++
		return
	}
	n.texts = append(n.texts, place(file, line)+": "+fmt.Sprintf(format, args...))
}

func (n *notes) list() []string {
	if n.more > 0 {
		return append(n.texts, fmt.Sprintf("and %d more", n.more))
	}
	return n.texts
}

func (n *notes) err() error {
	var errs []error
	for _, text := range n.list() {
		errs = append(errs, errors.New(text))
	}
	return errors.Join(errs...)
}

func place(file string, line int) string {
	if line == 0 {
		return file
	}
	return fmt.Sprintf("%s:%d", file, line)
}

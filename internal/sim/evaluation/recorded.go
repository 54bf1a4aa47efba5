package evaluation

import (
	"bufio"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/subak-io/subak/allocator"
)

// Names lists a budget's nodes and classes, in the budget's order.
type Names struct{ Nodes, Classes []string }

// Recorded is a trace in memory.
type Recorded struct {
	names  Names
	cycles [][]sample
	rows   int
	// Missing is the number of combinations of cycle, location and class for which the file has no
	// row. Their demand is 0.
	Missing int64
	// Notes are messages for the user about what was ignored or assumed in the file.
	Notes []string
}

// sample is one row of the file.
type sample struct {
	cell          uint32 // class*nodes+node
	line          uint32
	demand, legit allocator.Rate
}

// Cycles returns the number of cycles, and Rows the number of rows.
func (r *Recorded) Cycles() int { return len(r.cycles) }
func (r *Recorded) Rows() int   { return r.rows }

// Replay yields the recorded cycles. As a method value, it is a [Trace].
func (r *Recorded) Replay(yield func(demand, legit []allocator.Rate) bool) {
	nodes := len(r.names.Nodes)
	demand, legit := make([]allocator.Rate, nodes*len(r.names.Classes)), make([]allocator.Rate, nodes*len(r.names.Classes))
	for _, cycle := range r.cycles {
		clear(demand)
		clear(legit)
		for _, s := range cycle {
			demand[s.cell] = s.demand
			legit[s.cell] = s.legit
		}
		if !yield(demand, legit[len(legit)-nodes:]) {
			return
		}
	}
}

// CSVWriter writes a trace in the format of ReadCSV. It passes on the underlying writer's
// errors.
type CSVWriter struct {
	out   *bufio.Writer
	names Names
	line  []byte
}

// NewCSVWriter starts a trace by writing its header.
func NewCSVWriter(w io.Writer, names Names) (*CSVWriter, error) {
	c := &CSVWriter{out: bufio.NewWriter(w), names: names}
	for _, name := range slices.Concat(names.Nodes, names.Classes) {
		if strings.ContainsAny(name, ",\"\r\n") {
			return nil, fmt.Errorf("name %q cannot be written to a trace", name)
		}
	}
	_, err := fmt.Fprintln(c.out, headerLine)
	return c, err
}

// Write writes one cycle: demand[class*nodes+node], in micro-units per second. A negative demand
// means unknown and gets no row.
func (c *CSVWriter) Write(at string, demand []allocator.Rate) error {
	n := len(c.names.Nodes)
	for cell, d := range demand {
		if d < 0 {
			continue
		}
		c.line = fmt.Appendf(c.line[:0], "%s,%s,%s,%d.%06d\n", at, c.names.Nodes[cell%n], c.names.Classes[cell/n], d/allocator.Unit, d%allocator.Unit)
		if _, err := c.out.Write(c.line); err != nil {
			return err
		}
	}
	return nil
}

// Flush writes any buffered rows.
func (c *CSVWriter) Flush() error { return c.out.Flush() }

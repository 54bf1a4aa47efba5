package evaluation

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/base/csvfile"
	"github.com/subak-io/subak/internal/base/yamlfile"
)

// Limits of a trace.
const (
	MaxRows = 50_000_000
	// maxDemand, in units per second, keeps the sums of a cycle far from overflow.
	maxDemand = 1_000_000_000
	maxNotes  = 10
)

// ReadCSV reads a trace with the columns time, location, class, demand and optionally legit, the
// legitimate part of the demand; docs/reference/files.md has the format. Rows with the same time form one
// cycle. decimalMark is '.' or ',', or 0 to detect it from the file.
func ReadCSV(r io.Reader, names Names, decimalMark byte) (*Recorded, error) {
	t, err := csvfile.Open(r, scoreHeader)
	if errors.Is(err, io.EOF) {
		return nil, &csvfile.Error{What: "the file is empty", Fix: headerFix}
	}
	if err != nil {
		return nil, err
	}
	p := &csvReader{table: t, out: &Recorded{names: names}, nodes: csvfile.NewIndex(names.Nodes), classes: csvfile.NewIndex(names.Classes)}
	if t.Above > 0 {
		p.note("the text above the header on line %d is ignored", t.Header.Line)
	}
	if err := p.header(t.Header); err != nil {
		return nil, err
	}
	p.numbers = t.Numbers(p.at[demandColumn], p.at[legitColumn], p.at[timeColumn])
	p.numbers.Mark, p.numbers.Unit = decimalMark, "/s"
	p.times = csvfile.NewTimes(p.numbers, p.at[timeColumn])
	for {
		row, err := t.Next()
		if errors.Is(err, io.EOF) {
			return p.finish()
		}
		if err == nil {
			err = p.row(row)
		}
		if err != nil {
			return nil, err
		}
	}
}

type csvReader struct {
	table          *csvfile.Reader
	numbers        *csvfile.Numbers
	times          *csvfile.Times
	at             []int // by column: its position in a row, or -1 if absent
	nodes, classes csvfile.Index
	out            *Recorded // the result; until finish sorts its cycles by time, they are indexed by the IDs from times.Add
}

func (p *csvReader) note(format string, args ...any) {
	if n := len(p.out.Notes); n < maxNotes {
		p.out.Notes = append(p.out.Notes, fmt.Sprintf(format, args...))
	} else if n == maxNotes {
		p.out.Notes = append(p.out.Notes, "more columns or rows are ignored for the same reasons")
	}
}

func (p *csvReader) row(row csvfile.Row) error {
	if skip, err := p.annotation(row); skip {
		return err
	}
	if n, want := len(row.Cells), len(p.table.Header.Cells); n != want {
		return row.Fault(-1, fmt.Sprintf("the header has %d cells, but this row has %d", want, n), "write one cell for each column, and put a value that contains the separator in quotes")
	}
	if p.out.rows++; p.out.rows > MaxRows {
		return row.Fault(-1, fmt.Sprintf("the trace has more than %d rows", MaxRows), "cut it, or use longer time steps")
	}
	if at := p.at[dateColumn]; at >= 0 {
		row.Cells[p.at[timeColumn]] = row.Cells[at] + " " + row.Cells[p.at[timeColumn]]
	}
	id, err := p.times.Add(row)
	if err != nil {
		return err
	}
	s, err := p.sample(row)
	if err != nil {
		return err
	}
	if id == len(p.out.cycles) {
		size := 0 // most cycles have as many rows as the one before
		if id > 0 {
			size = len(p.out.cycles[id-1])
		}
		p.out.cycles = append(p.out.cycles, make([]sample, 0, size))
	}
	p.out.cycles[id] = append(p.out.cycles[id], s)
	return nil
}

func (p *csvReader) sample(row csvfile.Row) (sample, error) {
	names := &p.out.names
	node, nodeErr := p.name(row, locationColumn, p.nodes, names.Nodes)
	class, classErr := p.name(row, classColumn, p.classes, names.Classes)
	demand, demandErr := p.rate(row, demandColumn)
	legit, legitErr := p.rate(row, legitColumn)
	if err := cmp.Or(nodeErr, classErr, demandErr, legitErr); err != nil {
		return sample{}, err
	}
	at := p.at[legitColumn]
	if legit > demand {
		return sample{}, row.Fault(at, fmt.Sprintf("legit %s is more than the demand %s", row.Cells[at], row.Cells[p.at[demandColumn]]), "write the part of the demand that is legitimate")
	}
	return sample{uint32(class*len(names.Nodes) + node), uint32(row.Line), demand, legit}, nil
}

// name returns the index in names of the row's node or class, or 0 if the file has no such column.
func (p *csvReader) name(row csvfile.Row, column int, index csvfile.Index, names []string) (int, error) {
	at := p.at[column]
	if at < 0 {
		return 0, nil
	}
	i := index.Find(row.Cells[at])
	if i < 0 {
		return 0, row.Fault(at, fmt.Sprintf("%s %s is not in the budget file", columnNames[column][0], csvfile.Quote(row.Cells[at])), "write "+yamlfile.OneOf(names))
	}
	return i, nil
}

// rate returns a rate rounded to six decimals, or 0 without such a column.
func (p *csvReader) rate(row csvfile.Row, column int) (allocator.Rate, error) {
	at, name := p.at[column], columnNames[column][0]
	if at < 0 {
		return 0, nil
	}
	n, err := p.numbers.Read(row, at)
	switch {
	case row.Cells[at] == "":
		return 0, row.Fault(at, name+" is empty", "write 0 for none, or remove the row")
	case errors.Is(err, csvfile.ErrNoNumber) || n.Whole < 0 || n.Nanos < 0:
		return 0, row.Fault(at, fmt.Sprintf("%s %s is not a rate", name, csvfile.Quote(row.Cells[at])), "write units per second, 0 or more, such as 1234.5")
	case n.Whole > maxDemand:
		return 0, row.Fault(at, fmt.Sprintf("%s %d is too much", name, n.Whole), fmt.Sprintf("write at most %d", maxDemand))
	}
	return allocator.Rate(n.Whole)*allocator.Unit + allocator.Rate((n.Nanos+500)/1000), err
}

// finish puts the cycles in order of time.
func (p *csvReader) finish() (*Recorded, error) {
	out := p.out
	if out.rows == 0 {
		return nil, p.table.Header.Fault(-1, "the file has no rows below its header", "write a row for each time, location and class")
	}
	ranks, err := p.times.Ranks()
	if err != nil {
		return nil, err
	}
	sorted := make([][]sample, slices.Max(ranks)+1)
	for id, rank := range ranks {
		if sorted[rank] == nil {
			sorted[rank] = out.cycles[id]
		} else {
			sorted[rank] = append(sorted[rank], out.cycles[id]...)
		}
	}
	out.cycles = sorted
	out.Missing = int64(len(sorted))*int64(len(out.names.Nodes)*len(out.names.Classes)) - int64(out.rows)
	if p.numbers.Assumed != "" {
		out.Notes = append(out.Notes, "the point in "+p.numbers.Assumed+" is read as a decimal point; if it separates thousands, add --decimal comma")
	}
	if err := out.repeatedRow(); err != nil {
		return nil, err
	}
	return out, nil
}

// repeatedRow returns an error if two rows have the same time, location and class.
func (r *Recorded) repeatedRow() error {
	nodes := len(r.names.Nodes)
	lines := make([]uint32, nodes*len(r.names.Classes))
	for _, cycle := range r.cycles {
		for _, s := range cycle {
			if other := lines[s.cell]; other != 0 {
				return &csvfile.Error{
					Line: int(s.line),
					What: fmt.Sprintf("location %s and class %s already have a row for this time, on line %d", r.names.Nodes[int(s.cell)%nodes], r.names.Classes[int(s.cell)/nodes], other),
					Fix:  "add the rows up; if their times should differ, save them with seconds and in UTC",
				}
			}
			lines[s.cell] = s.line
		}
		for _, s := range cycle {
			lines[s.cell] = 0
		}
	}
	return nil
}

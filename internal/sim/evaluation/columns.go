package evaluation

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/subak-io/subak/internal/base/csvfile"
)

// The columns of a trace.
const (
	timeColumn = iota
	locationColumn
	classColumn
	demandColumn
	legitColumn
	dateColumn // if date and time of day are in two columns
	columnCount
)

const (
	headerLine = "time,location,class,demand"
	headerFix  = "begin with the line " + headerLine + ", separated by commas, semicolons or tabs"
)

// columnNames lists the accepted header names of each column, the canonical one first.
var columnNames = [columnCount][]string{
	{"time", "timestamp", "datetime"}, {"location", "node", "pop"}, {"class"}, {"demand", "rps"}, {"legit"}, {"date"},
}

var perSecond = regexp.MustCompile(`(?i)^[(\[]?(|-|[rq]ps|(1|r|reqs?|requests|units|bytes|(?-i:B))? ?(/|per )(s|sec|second))[)\]]?$`)

// columnOf parses a header cell such as "Demand (req/s)". The column is -1 for an unknown name.
func columnOf(cell string) (column int, unit string) {
	if i := strings.IndexAny(cell, "(["); i >= 0 {
		cell, unit = strings.TrimSpace(cell[:i]), cell[i:]
	}
	cell = strings.ToLower(cell)
	return slices.IndexFunc(columnNames[:], func(names []string) bool { return slices.Contains(names, cell) }), unit
}

func scoreHeader(cells []string, _ []csvfile.Row) (known int) {
	for _, cell := range cells {
		if column, _ := columnOf(cell); column >= 0 {
			known++
		}
	}
	return known
}

// header parses the header row and records the position of each known column in p.at.
func (p *csvReader) header(head csvfile.Row) error {
	p.at = slices.Repeat([]int{-1}, columnCount)
	for i, cell := range head.Cells {
		column, unit := columnOf(cell)
		switch {
		case column < 0:
			p.note("column %d, %s, is ignored", i+1, csvfile.Quote(cell))
		case p.at[column] >= 0:
			return head.Fault(i, fmt.Sprintf("%s and column %d both hold the %s", csvfile.Quote(cell), p.at[column]+1, columnNames[column][0]), "rename or remove one of them")
		case (column == demandColumn || column == legitColumn) && !perSecond.MatchString(unit):
			return wrongUnit(head, i, unit)
		default:
			p.at[column] = i
		}
	}
	if p.at[timeColumn] < 0 {
		p.at[timeColumn], p.at[dateColumn] = p.at[dateColumn], -1
	}
	var missing []string
	for column, at := range p.at[:legitColumn] {
		if at < 0 && (column != classColumn || len(p.out.names.Classes) > 1) {
			missing = append(missing, columnNames[column][0])
		}
	}
	if len(missing) > 0 {
		return head.Fault(-1, fmt.Sprintf("the header %s has no column named %s", csvfile.Quote(strings.Join(head.Cells, ",")), strings.Join(missing, " or ")), headerFix)
	}
	return nil
}

func wrongUnit(row csvfile.Row, cell int, unit string) error {
	return row.Fault(cell, fmt.Sprintf("the unit %s is not requests or bytes per second", csvfile.Quote(unit)), "convert the column to a rate per second, and remove the unit")
}

// annotation reports whether a row contains totals or units. A row that names a node is always
// data.
func (p *csvReader) annotation(row csvfile.Row) (bool, error) {
	if at := p.at[locationColumn]; at < len(row.Cells) && p.nodes.Find(row.Cells[at]) >= 0 {
		return false, nil
	}
	if slices.ContainsFunc(row.Cells, csvfile.IsTotal) {
		p.note("line %d is ignored as a row of totals", row.Line)
		return true, nil
	}
	if row.Line != p.table.Header.Line+1 || len(row.Cells) != len(p.table.Header.Cells) || strings.ContainsAny(row.Cells[p.at[timeColumn]], "0123456789") {
		return false, nil
	}
	for _, at := range p.at[demandColumn : legitColumn+1] {
		if at >= 0 && !perSecond.MatchString(row.Cells[at]) {
			return true, wrongUnit(row, at, row.Cells[at])
		}
	}
	p.note("line %d is ignored as a row of units", row.Line)
	return true, nil
}

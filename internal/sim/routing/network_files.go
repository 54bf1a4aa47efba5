package routing

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/subak-io/subak/internal/base/csvfile"
)

// The limits of a user's files.
const (
	MaxLocations = 500
	MaxBackends  = 64
	maxBytes     = 1 << 20
	maxSeconds   = 10 // seconds
)

// demandHeadings returns the headings that identify a demand column, the least ambiguous first.
func demandHeadings() []string {
	return []string{"demand", "rps", "qps", "rpm", "requests", "request", "reqs", "req", "queries", "calls", "hits", "traffic", "load", "rate", "volume"}
}

// readLatencies reads a row for each location, with its round trip in ms to each place and
// optionally its demand or weight and its time zone. An empty cell means no route, or 1 ms if its row and
// column have the same name. Without rates, the total demand defaults to 70 % of the backends' capacity.
func (n *Network) readLatencies(text []byte) (warnings []string, err error) {
	const shape = "write a header such as location,demand,fra,iad and a row for each location, with round trips in ms"
	s, err := openSheet(text, namesAboveNumbers, MaxLocations, shape)
	if err != nil {
		return nil, err
	}
	head := s.header.Cells
	demand := column(head, demandHeadings()...)
	weight := column(head, "weight")
	utc := column(head, "utc")
	*n = Network{weighted: demand < 0}
	var places []int
	for c := 1; c < len(head); c++ {
		switch {
		case c == demand || c == weight || c == utc:
		case slices.ContainsFunc(s.rows, func(row csvfile.Row) bool { return numeric(row.Cells[c]) }):
			for _, unit := range []string{"(ms)", "[ms]", "_ms"} {
				head[c] = strings.TrimSpace(strings.TrimSuffix(head[c], unit))
			}
			places = append(places, c)
			n.Places = append(n.Places, s.name(s.header, c, n.Places))
		default:
			s.warnings = append(s.warnings, fmt.Sprintf("column %d, %s, is ignored: it has no numbers", c+1, csvfile.Quote(head[c])))
		}
	}
	if len(places) == 0 || namesAboveNumbers(head, s.rows) == 0 {
		return nil, s.header.Fault(-1, "the header names no place with round trips", shape)
	}
	if demand < 0 {
		demand = weight
	}
	n.even = demand < 0
	for _, row := range s.rows {
		l := Location{Name: s.name(row, 0, n.LocationNames()), Demand: 1}
		if demand >= 0 {
			l.Demand = s.rate(row, demand)
		}
		if utc >= 0 && row.Cells[utc] != "" {
			hours, err := s.numbers.Read(row, utc)
			if l.UTC = hours.Float(); err != nil || l.UTC < -12 || l.UTC > 14 {
				s.fail(row, utc, row.Fault(utc, csvfile.Quote(row.Cells[utc])+" is not a time zone", "write hours from -12 to 14"))
			}
		}
		for k, c := range places {
			empty := math.Inf(1)
			if strings.EqualFold(n.Places[k], l.Name) {
				empty = localRTT
			}
			l.RTT = append(l.RTT, s.seconds(row, c, 0, empty))
		}
		n.Locations = append(n.Locations, l)
	}
	return s.finish()
}

func numeric(cell string) bool {
	return strings.IndexAny(strings.TrimLeft(cell, "+-.,"), "0123456789") == 0
}

// namesAboveNumbers scores a CSV row as a possible header, by counting its text cells that have
// numbers below them. Keywords cannot identify the header of a latency table, because its headings
// are arbitrary place names.
func namesAboveNumbers(cells []string, below []csvfile.Row) (score int) {
	if slices.ContainsFunc(cells[1:], numeric) {
		return 0
	}
	for c, cell := range cells[1:] {
		if cell != "" && slices.ContainsFunc(below, func(row csvfile.Row) bool { return c+1 < len(row.Cells) && numeric(row.Cells[c+1]) }) {
			score++
		}
	}
	return score
}

// backendColumns returns the positions of name, place, capacity, service and queue.
func backendColumns(cells []string) []int {
	return []int{
		column(cells, "backend", "name", "origin"), column(cells, "place", "location", "site", "region"),
		column(cells, "capacity", "rps"), column(cells, "service"), column(cells, "queue"),
	}
}

// readBackends reads a row for each backend, with its capacity and its name, its place or both.
func (n *Network) readBackends(text []byte) (warnings []string, err error) {
	const shape = "write the header backend,place,capacity and a row for each backend"
	s, err := openSheet(text, func(cells []string, _ []csvfile.Row) int {
		return len(slices.DeleteFunc(backendColumns(cells), func(c int) bool { return c < 0 }))
	}, MaxBackends, shape)
	if err != nil {
		return nil, err
	}
	known := backendColumns(s.header.Cells)
	name := known[0]
	place := known[1]
	capacity := known[2]
	service := known[3]
	queue := known[4]
	switch {
	case capacity < 0:
		return nil, s.header.Fault(-1, "there is no column named capacity", shape)
	case name < 0 && place < 0:
		return nil, s.header.Fault(-1, "there is no column named backend or place", shape)
	case name < 0:
		name = place
	case place < 0:
		place = name
	}
	for c, cell := range s.header.Cells {
		if !slices.Contains(known, c) {
			s.warnings = append(s.warnings, fmt.Sprintf("column %d, %s, is ignored", c+1, csvfile.Quote(cell)))
		}
	}
	for _, row := range s.rows {
		where, err := find("place", row.Cells[place], n.Places)
		s.fail(row, place, err)
		b := backendAt(n.Places[where], s.rate(row, capacity))
		b.Name = s.name(row, name, n.BackendNames())
		b.Base = s.seconds(row, service, 0, b.Base)
		b.Queue = s.seconds(row, queue, 0.1, b.Queue)
		if b.Capacity == 0 {
			s.fail(row, capacity, row.Fault(capacity, b.Name+" has no capacity", "write the requests per second at which it saturates, or remove the row"))
		}
		n.Backends = append(n.Backends, b)
	}
	return s.finish()
}

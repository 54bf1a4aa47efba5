package visitors

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/base/textfile"
)

// Limits on recorded pages.
const (
	fileBytesMax = 16 << 20
	pageSpanMax  = 10 * time.Minute // from the first request of a page to its last
)

const jsonForm = "write one list of start times in milliseconds for each page, such as [[0, 120, 121], [0, 80]]"

// ReadFile returns the pages of a JSON file of at most 16 MiB; see [ParseJSON]. It ignores a byte
// order mark. Every error names the file.
func ReadFile(name string) ([]Page, error) {
	text, err := textfile.ReadFile(name, fileBytesMax)
	if err != nil {
		return nil, err
	}
	pages, err := ParseJSON(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return pages, nil
}

// ParseJSON parses a list of pages, each a list of the start times of its requests in milliseconds.
// The times may have fractions and be in any order. They are taken relative to the page's earliest,
// so Unix times work too.
func ParseJSON(text []byte) ([]Page, error) {
	if len(bytes.TrimSpace(text)) == 0 {
		return nil, errors.New("the file is empty: " + jsonForm)
	}
	var lists []json.RawMessage
	err := json.Unmarshal(text, &lists)
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		line := 1 + bytes.Count(text[:max(syntax.Offset-1, 0)], []byte("\n"))
		return nil, fmt.Errorf("line %d is not valid JSON (%w): %s", line, err, jsonForm)
	}
	if err != nil || len(lists) == 0 {
		return nil, errors.New("the file has no list of pages: " + jsonForm)
	}
	pages := make([]Page, len(lists))
	for i, list := range lists {
		if pages[i], err = parsePage(list); err != nil {
			return nil, fmt.Errorf("page %d %w: %s", i+1, err, jsonForm)
		}
	}
	return pages, nil
}

// parsePage returns errors that continue a sentence whose subject is the page.
func parsePage(list []byte) (Page, error) {
	var millis []float64
	// Unmarshal would read null as 0.
	if json.Unmarshal(list, &millis) != nil || bytes.Contains(list, []byte("null")) {
		return nil, errors.New("is not a list of numbers")
	}
	if len(millis) == 0 {
		return nil, errors.New("has no requests")
	}
	slices.Sort(millis)
	first, last := millis[0], millis[len(millis)-1]
	if first < 0 {
		return nil, fmt.Errorf("has the negative time %g", first)
	}
	if last-first > float64(pageSpanMax.Milliseconds()) {
		return nil, fmt.Errorf("lasts longer than %.0f minutes", pageSpanMax.Minutes())
	}
	page := make(Page, len(millis))
	for i, ms := range millis {
		page[i] = time.Duration(math.Round((ms-first)*1000)) * time.Microsecond
	}
	return page, nil
}

package keyfile

import (
	"errors"
	"fmt"
	"hash/maphash"
	"io"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/cespare/xxhash/v2"

	"github.com/subak-io/subak/internal/base/csvfile"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// The bounds of a file. They keep a node's memory and the time of a reload predictable.
const (
	MaxLines    = 2_000_000
	MaxBytes    = 256 << 20
	MaxAmounts  = 100_000 // different spellings of amounts
	MaxKeyBytes = 1024

	maxProblems = 10
	topRows     = 200 // the rows that are searched for the header
	lineFix     = "write lines such as example.com,100/s"
)

// ParseAmounts parses the amounts of one key in the syntax of the configuration.
type ParseAmounts func(texts []string) (policy.Allowed, error)

// Read reads the file of a limit. It skips bad lines, whose keys keep what they have in previous, which
// may be nil. It fails if no line is valid, or if the file ends in the middle of a line that is not valid.
// No message quotes the file if the limit's keys may be secrets.
func Read(file io.ReadSeeker, limit *policy.Limit, parse ParseAmounts, previous *List) (*List, error) {
	var r *reader
	readWith := func(decimalMark byte) error {
		lines, err := measure(file)
		if err != nil {
			return err
		}
		r = &reader{
			List: &List{limit: *limit, byText: newTable(lines), seed: maphash.MakeSeed()}, rows: csvfile.OpenRows(file, score),
			parse: parse, numbers: numbers{mark: decimalMark}, previous: previous,
			capacity: lines, bySpelling: map[string]int{}, periods: map[string]bool{},
		}
		return r.readAll()
	}
	err := readWith(0)
	if err == nil && r.numbers.missedMark() != 0 {
		err = readWith(r.numbers.missedMark())
	}
	if err != nil {
		return nil, err
	}
	withAmounts := r.count - r.aliases
	r.keepPrevious()
	r.checkAliases()
	r.unended = r.rows.Unended != 0
	r.Digest |= 1
	switch {
	case withAmounts == 0 && r.Skipped > 0:
		return nil, fmt.Errorf("no line is valid; %s", r.problems[0])
	case withAmounts == 0:
		return nil, errors.New("the file has no keys; fix: " + lineFix)
	case r.unended && r.lastBad == r.rows.Unended:
		return nil, fmt.Errorf("line %d is not valid and has no line end, so the file looks half written; fix: complete that line, or end it", r.lastBad)
	}
	return r.List, nil
}

// measure returns the number of lines, and rewinds the file.
func measure(file io.ReadSeeker) (lines int, err error) {
	const fix = "; fix: check that it is the right file, or replace subdomains by wildcards"
	size, err := file.Seek(0, io.SeekEnd)
	if err != nil {
		return 0, err
	}
	if size > MaxBytes {
		return 0, fmt.Errorf("the file is larger than %d MiB"+fix, MaxBytes>>20)
	}
	if _, err = file.Seek(0, io.SeekStart); err == nil {
		lines, err = csvfile.CountLines(io.LimitReader(file, size), MaxLines)
	}
	if err != nil {
		return 0, err
	}
	if lines > MaxLines {
		return 0, fmt.Errorf("the file has more than %d lines"+fix, MaxLines)
	}
	_, err = file.Seek(0, io.SeekStart)
	return lines, err
}

// reader builds a List.
type reader struct {
	*List
	rows     *csvfile.Rows
	parse    ParseAmounts
	layout   layout
	numbers  numbers
	capacity int
	lastBad  int // the last line that was skipped

	previous     *List
	damaged      []place // the entries of previous whose keys have bad lines
	newlyLostKey bool    // a bad line has no valid key, and previous did not have that line

	bySpelling map[string]int  // the index in amounts, by the cells' text
	digests    []uint64        // of each of the amounts
	periods    map[string]bool // the combinations that samples has
	buf        []byte
}

// result is a row, or the error of one line.
type result struct {
	csvfile.Row
	bad *csvfile.Error
}

func (r *reader) next() (result, error) {
	row, err := r.rows.Next()
	if err == nil {
		return result{Row: row}, nil
	}
	if bad, ok := errors.AsType[*csvfile.Error](err); ok {
		return result{csvfile.Row{Line: bad.Line}, bad}, nil
	}
	return result{}, err
}

func (r *reader) readAll() error {
	top := r.readTop()
	for {
		var next result
		var err error
		if len(top) > 0 {
			next, top = top[0], top[1:]
		} else if next, err = r.next(); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		switch {
		case len(r.amounts) > MaxAmounts:
			return fmt.Errorf("the file has more than %d different amounts; fix: round them", MaxAmounts)
		case r.count == r.capacity:
			return errors.New("the file has changed while it was read")
		case next.bad != nil:
			r.noteLostKey(nil)
			r.skip(next.Line, errors.New(next.bad.What+"; fix: "+next.bad.Fix))
		default:
			r.readRow(next.Row)
		}
	}
}

// readRow adds a row's key, or reports why not. Only a repeated header is left out without a message.
func (r *reader) readRow(row csvfile.Row) {
	err := r.add(row)
	// A spreadsheet's sum has no period.
	mayBeSum := csvfile.IsTotal(row.Cells[firstText(row.Cells)]) && !hasAmount(row)
	switch {
	case err == nil && mayBeSum:
		r.note("line %d: %v", row.Line, r.about(r.layout.keyOf(row.Cells, len(r.limit.Per)), errMayBeSum))
	case err == nil, slices.Equal(row.Cells, r.layout.header):
	case mayBeSum:
		lastBad := r.lastBad // many exports end with a sum and no line end, and are complete
		r.skip(row.Line, fmt.Errorf("%w; if the row is a sum, delete it", err))
		r.lastBad = lastBad
	default:
		r.skip(row.Line, err)
	}
}

var errMayBeSum = errors.New("it is read as a key, but may be a sum; fix: delete the row, or write its amount with a period, such as 100/s")

// readTop finds the layout, and returns the rows that it has read below the header.
func (r *reader) readTop() (top []result) {
	var rows []csvfile.Row
	for len(top) < topRows {
		next, err := r.next()
		if err != nil { // the next call repeats it
			break
		}
		next.Cells = slices.Clone(next.Cells)
		if next.bad == nil {
			rows = append(rows, next.Row)
		}
		top = append(top, next)
	}
	var titles int
	if r.layout, titles = findLayout(rows, &r.limit); titles > 0 {
		top = slices.DeleteFunc(top, func(row result) bool { return row.Line <= rows[titles-1].Line })
	}
	if !r.layout.named {
		for _, row := range rows[:titles] {
			r.note("line %d is read as a title or a header, because it has no amount; fix: give it an amount such as 100/s, or begin it with #", row.Line)
		}
	}
	return top
}

func (r *reader) note(format string, args ...any) {
	if len(r.Notes) < maxProblems {
		r.Notes = append(r.Notes, fmt.Sprintf(format, args...))
	}
}

func (r *reader) skip(line int, why error) {
	r.Skipped++
	r.lastBad = max(r.lastBad, line)
	if len(r.problems) < maxProblems {
		r.problems = append(r.problems, fmt.Sprintf("line %d: %v", line, why))
	}
}

func (r *reader) add(row csvfile.Row) error {
	written := r.layout.keyOf(row.Cells, len(r.limit.Per))
	key, err := r.canonical(written)
	if err != nil {
		if !slices.Equal(row.Cells, r.layout.header) {
			r.noteLostKey(row.Cells)
		}
		return r.about(written, err)
	}
	e, err := r.entryOf(row)
	if err != nil {
		r.noteBadKey(key)
		return r.about(written, err)
	}
	r.buf = append(r.buf[:0], key...)
	e.key = r.buf
	slot := r.slotOf(e.key)
	if *slot == 0 {
		*slot = r.store(e)
		if e.target == nil {
			r.addToDigest(e)
		}
	} else if first := r.at(*slot); r.meaningOf(first) != r.meaningOf(e) {
		return r.about(written, fmt.Errorf("line %d gives the same key another amount, which applies; fix: keep one of the two", first.line))
	}
	return nil
}

// entryOf returns a row's entry, without its key.
func (r *reader) entryOf(row csvfile.Row) (e entry, err error) {
	e = entry{amounts: -1, line: row.Line}
	r.buf = r.layout.appendAmounts(r.buf[:0], row.Cells)
	if r.limit.PerHost() && isAlias(r.buf) {
		e.target, err = r.targetOf(r.buf)
	} else {
		e.amounts, err = r.amountsOf(r.buf)
	}
	return e, err
}

// meaningOf returns a hash of an entry's amounts, or of its target.
func (r *reader) meaningOf(e entry) uint64 {
	if e.target != nil {
		return xxhash.Sum64(e.target)
	}
	return r.digests[e.amounts]
}

// addToDigest forms a sum, which does not depend on the order. Nodes compare it, so it is part of
// the protocol.
func (r *reader) addToDigest(e entry) { r.Digest += xxhash.Sum64(e.key) * (r.meaningOf(e) | 1) << 1 }

// about adds the key to an error, unless it may be a secret.
func (r *reader) about(key string, err error) error {
	if key == "" || r.limit.KeyIsSecret() || len(r.problems) == maxProblems {
		return err
	}
	return fmt.Errorf("%s: %w", csvfile.Quote(key), err)
}

func (r *reader) canonical(key string) (string, error) {
	switch {
	case key == "":
		return "", errors.New("the key is missing; fix: " + lineFix)
	case len(key) > MaxKeyBytes:
		return "", fmt.Errorf("the key is longer than %d bytes; fix: use subak key set for it", MaxKeyBytes)
	case r.limit.PerHost():
		return policy.CanonicalHost(key)
	case strings.ContainsRune(key, utf8.RuneError): // invalid UTF-8, or what was invalid UTF-16
		return "", errors.New("the key is not UTF-8; fix: save the file as UTF-8 (in Excel: CSV UTF-8)")
	case strings.ContainsFunc(key, unicode.IsControl):
		return "", errors.New("the key contains a tab, a line break or another control character; fix: write one key in each row")
	case csvfile.IsRounded(key):
		return "", errors.New("a spreadsheet has rounded the key, as in 1.23E+15; fix: import the column as text, and save the file again")
	}
	canonical, err := r.limit.Canonical(key)
	if err != nil {
		return "", err
	}
	if mistake := r.limit.LikelyMistake(key); mistake != "" {
		return "", errors.New("no request has the key: " + mistake)
	}
	return canonical, nil
}

// amountsOf returns the index of the amounts in the result of appendAmounts. It parses each spelling only once.
func (r *reader) amountsOf(cells []byte) (int, error) {
	if index, known := r.bySpelling[string(cells)]; known {
		return index, nil
	}
	const fix = "; fix: write an amount with a period, such as 100/s, or unlimited, or blocked"
	switch {
	case len(cells) == 0:
		return 0, errors.New("the amount is missing" + fix)
	case len(cells) > MaxKeyBytes:
		return 0, errors.New("the amount is too long" + fix)
	}
	amounts := splitAmounts(string(cells))
	for i, amount := range amounts {
		amounts[i] = r.numbers.plain(amount)
	}
	allowed, err := r.parse(amounts)
	if err != nil && r.limit.KeyIsSecret() { // the error quotes the cell, which is a key if columns are swapped
		return 0, errors.New("the amount is not valid, or not in the limit's unit" + fix)
	} else if err != nil {
		return 0, err
	}
	return r.addAmounts(string(cells), allowed), nil
}

func (r *reader) addAmounts(spelling string, allowed policy.Allowed) (index int) {
	r.bySpelling[spelling] = len(r.amounts)
	r.amounts, r.digests = append(r.amounts, allowed), append(r.digests, xxhash.Sum64String(allowed.String()))
	r.sample(allowed)
	return len(r.amounts) - 1
}

func (r *reader) sample(allowed policy.Allowed) {
	var periods []byte
	for _, a := range allowed.Amounts {
		periods = fmt.Append(periods, a.Period, a.Calendar, " ")
	}
	if !r.periods[string(periods)] {
		r.periods[string(periods)], r.samples = true, append(r.samples, allowed)
	}
}

package keyfile

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/subak-io/subak/internal/base/csvfile"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

var (
	// amountStart matches a cell that is meant as an amount with a period, even if it is misspelled.
	// It does not match a date.
	amountStart = regexp.MustCompile(`(?i)^\[?\$?\s*\d[\d.,'’\pZ]*(e[+-]\d+)?[a-z ]*(/\s*\d*\s*[a-z]+| (per|an?|each|every) \d* ?[smhdw][a-z]*|[rqbt]p[smhd])($|[\s,;+\]])`)
	// amountEnd matches the end of an amount that another one follows in the same cell.
	amountEnd = regexp.MustCompile(`(?i)(/\s*\d*\s*[a-z]+)(\s*[,;+]\s*|\s+and\s+|\s+)`)

	// Headings are compared in the form that plainHeading returns.
	hostHeading   = regexp.MustCompile(`^((domain|host)( ?name)?s?|fqdn)$`)
	keyHeading    = regexp.MustCompile(`^((x )?api ?)?keys?$`)
	amountHeading = regexp.MustCompile(`^(?:(?:rate |request )?(limit|rate|amount|cap|quota|max)s?(?: \d)?)? ?(?:in )?` +
		`(?:(?:requests?|reqs?|r|calls|hits|tokens)? ?(?:/ ?|per )(\d* ?[a-z]+)|[rq]p([smhd]))?$`)
	limitWord = regexp.MustCompile(`\b(limit|cap|quota)s?\b`)
	// splitNumber matches two cells that an unquoted comma may have made of one number, as in 1,500/s.
	splitNumber = regexp.MustCompile(`^\d{1,3},\d{3}(\D|$)`)
)

func isAmount(cell string) bool {
	if cell == "" {
		return false
	}
	if isDigit(cell[0]) || cell[0] == '$' || cell[0] == '[' { // a number, a sum of money or a list
		return strings.ContainsAny(cell, "/pP ") && amountStart.MatchString(cell)
	}
	return strings.EqualFold(cell, "unlimited") || strings.EqualFold(cell, "blocked")
}

func isDigit(c byte) bool { return '0' <= c && c <= '9' }

func isNumber(cell string) bool {
	if cell == "" || strings.Trim(cell, "0123456789.,kKM") == "" {
		return cell != ""
	}
	if !isDigit(cell[len(cell)-1]) { // saves most lines the parser
		return false
	}
	_, _, err := csvfile.ReadNumber(cell, '.')
	return err == nil
}

// score rates how much a row looks like a key with its amount, to choose the separator.
func score(cells []string) (points int) {
	if slices.ContainsFunc(cells[1:], func(cell string) bool { return isAmount(cell) || isNumber(cell) }) {
		points += 2
	}
	if len(cells) > 1 && !csvfile.HasSeparator(cells[0]) {
		points++
	}
	return points
}

// layout says which cells of a row hold the key and the amounts.
type layout struct {
	key     int
	amounts []column
	// From this column on, cells are further amounts for as long as they look like amounts.
	further int
	header  []string // nil without one
	named   bool     // the header has a known heading, so it is certainly no row of data
}

type column struct {
	index  int
	period string // what the heading adds to a plain number, such as "/s"
	// optional is set if the column may hold something else, so that only an amount with a period counts.
	optional bool
}

func plainHeading(cell string) string {
	return strings.Join(strings.FieldsFunc(strings.ToLower(cell), func(r rune) bool { return strings.ContainsRune(" _-()[]:\n", r) }), " ")
}

// keyColumn returns the column whose heading names the limit's key, or -1.
func keyColumn(header []string, l *policy.Limit) int {
	source := l.Sources()[0]
	return slices.IndexFunc(header, func(cell string) bool {
		heading := plainHeading(cell)
		switch source.From {
		case policy.Host:
			return hostHeading.MatchString(heading)
		case policy.Client:
			return slices.Contains([]string{"client", "ip", "address", "ip address"}, heading)
		default:
			return keyHeading.MatchString(heading) || heading == plainHeading(cmp.Or(source.Name, string(source.From)))
		}
	})
}

// amountColumns returns the columns whose headings name amounts. A heading such as "requests/day"
// may also stand above statistics, so it is optional if another heading is a word such as "limit".
func amountColumns(header []string) []column {
	var named, rates, others []column
	for i, cell := range header {
		m := amountHeading.FindStringSubmatch(plainHeading(cell))
		if m == nil {
			if limitWord.MatchString(plainHeading(cell)) {
				others = append(others, column{index: i, optional: true})
			}
			continue
		}
		c := column{index: i}
		if period := m[2] + m[3]; period != "" {
			c.period = "/" + period
		}
		if m[1] != "" {
			named = append(named, c)
		} else if c.period != "" {
			rates = append(rates, c)
		}
	}
	if named == nil && rates == nil {
		return nil
	}
	for i := range rates {
		rates[i].optional = named != nil
	}
	return slices.Concat(named, rates, others)
}

func firstText(cells []string) int {
	return slices.IndexFunc(cells, func(cell string) bool { return cell != "" })
}

// hasAmount reports whether a cell after the row's first one is an amount with a period.
func hasAmount(row csvfile.Row) bool {
	return slices.ContainsFunc(row.Cells[firstText(row.Cells)+1:], isAmount)
}

// findLayout derives the layout from the first rows, and returns it with the number of rows that
// are titles or the header.
func findLayout(top []csvfile.Row, l *policy.Limit) (lay layout, skip int) {
	first := slices.IndexFunc(top, hasAmount)
	above := top
	if first >= 0 {
		above = top[:first]
	}
	best := 0
	for i, row := range above {
		key, amounts := keyColumn(row.Cells, l), amountColumns(row.Cells)
		headings := min(key+1, 1) + min(len(amounts), 1)
		if headings > best && len(row.Cells) > 1 && !looksLikeKey(row.Cells[firstText(row.Cells)]) {
			lay = layout{key, amounts, len(row.Cells), row.Cells, true}
			skip = i + 1
			best = headings
		}
	}
	if lay.header == nil { // any header is in other words, or in another language
		lay.key = -1
		for skip < len(above) && !looksLikeData(above[skip].Cells) {
			lay.header = above[skip].Cells
			skip = skip + 1
		}
	}
	if skip < len(top) {
		lay.complete(top[max(first, skip)].Cells, l)
	}
	lay.key = max(lay.key, 0) // no row at the top looks like data
	return lay, skip
}

// complete takes the columns that no heading names from a row of data.
func (lay *layout) complete(cells []string, l *policy.Limit) {
	if lay.key < 0 {
		lay.key = firstText(cells)
		if at := slices.IndexFunc(cells, looksLikeHost); at >= 0 && l.PerHost() {
			lay.key = at
		}
	}
	if lay.amounts != nil {
		return
	}
	next := lay.key + 1
	at := next + max(0, slices.IndexFunc(cells[min(next, len(cells)):], isAmount))
	if at == next+1 && splitNumber.MatchString(cells[next]+","+cells[at]) {
		at = next // reports the line, instead of reading 1,500/s as 500/s
	}
	for i := next; i < at; i++ { // these cells may be empty only in this row
		lay.amounts = append(lay.amounts, column{index: i, optional: true})
	}
	lay.amounts, lay.further = append(lay.amounts, column{index: at}), at+1
}

func looksLikeKey(cell string) bool {
	return strings.ContainsAny(cell, ".0123456789") && !strings.Contains(cell, " ")
}

func looksLikeHost(cell string) bool {
	_, err := policy.CanonicalHost(cell)
	return err == nil && strings.Contains(cell, ".") && !isNumber(cell) && !strings.HasSuffix(cell, ":") // a title may end so
}

// looksLikeData reports whether a row without a valid amount is a bad line, rather than a title.
func looksLikeData(cells []string) bool {
	at := firstText(cells)
	if looksLikeKey(cells[at]) {
		return true
	}
	// One word and then a number is probably a key and an amount that lacks its period.
	isOneWord := !strings.Contains(cells[at], " ")
	return isOneWord && at+1 < len(cells) && isNumber(cells[at+1])
}

func cellAt(cells []string, index int) string {
	if index < len(cells) {
		return cells[index]
	}
	return ""
}

// keyOf returns a row's key. The parts of a key are in one cell, or in adjacent ones.
func (lay *layout) keyOf(cells []string, parts int) string {
	key := cellAt(cells, lay.key)
	if end := lay.key + parts; parts > 1 && end <= len(cells) && !strings.Contains(key, policy.Separator) && !isAmount(cells[end-1]) {
		return strings.Join(cells[lay.key:end], policy.Separator)
	}
	return key
}

// appendAmounts appends the cells with a row's amounts, each followed by a newline.
func (lay *layout) appendAmounts(to []byte, cells []string) []byte {
	for _, c := range lay.amounts {
		cell := cellAt(cells, c.index)
		if cell == "" || c.optional && !isAmount(cell) {
			continue
		}
		to = append(to, cell...)
		if c.period != "" && isNumber(cell) {
			// An unquoted comma in 1,000 splits the number. The rest may be another column, so the
			// line is reported, rather than read as 1 or as 1000.
			rest := cellAt(cells, c.index+1)
			hasExtraCell := len(cells) > len(lay.header)
			isDigitGroup := len(rest) == 3 && rest[0] == '0' && isDigit(rest[1]) // such as 000, which is no number of its own
			if isNumber(rest) && (hasExtraCell || isDigitGroup) {
				to = append(append(to, ", "...), rest...)
			}
			to = append(to, c.period...)
		}
		to = append(to, '\n')
	}
	for i := lay.further; i < len(cells) && (cells[i] == "" || isAmount(cells[i])); i++ {
		if cells[i] != "" {
			to = append(append(to, cells[i]...), '\n')
		}
	}
	return to
}

// splitAmounts returns the single amounts in the result of appendAmounts.
func splitAmounts(text string) (amounts []string) {
	for cell := range strings.Lines(text) {
		cell = strings.Trim(cell, "[] \n")
		amounts = append(amounts, strings.Split(amountEnd.ReplaceAllString(cell, "$1\n"), "\n")...)
	}
	return amounts
}

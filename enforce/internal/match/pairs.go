package match

import (
	"strings"

	"github.com/subak-io/subak/internal/base/glob"
)

// certainty says whether a request meets a condition, if backends may read the request differently.
type certainty uint8

const (
	never     certainty = iota // in no reading
	possibly                   // in some readings
	certainly                  // in all readings
)

// pairGlob is a condition on a cookie or a query parameter.
type pairGlob struct {
	name   string
	want   glob.Pattern
	cookie bool
}

// readings summarizes the values that backends may read for one name.
type readings struct {
	found     bool // every backend finds a value
	hit, miss bool // some value matches the pattern; some value does not
}

// in tests the condition against every value that a backend may read: those of repeated names, of
// names that only some servers accept, and of pairs that only some servers split.
func (p *pairGlob) in(f *Request) certainty {
	var r readings
	if p.cookie {
		for _, line := range f.Header["Cookie"] {
			p.readList(&r, line, ";", ", \t")
		}
	} else if _, query, ok := strings.Cut(f.URI, "?"); ok {
		p.readList(&r, query, "&", ";")
	}
	switch {
	case r.found && !r.miss:
		return certainly
	case r.hit:
		return possibly
	}
	return never
}

// readList reads the pairs between separators. Older servers also split them at the characters in
// marks.
func (p *pairGlob) readList(r *readings, list, separator, marks string) {
	for n, more := 1, true; more; n++ {
		var pair string
		pair, list, more = strings.Cut(list, separator)
		if p.cookie {
			pair = strings.Trim(pair, " \t")
		}
		if standard := p.readPair(r, pair); standard && n <= MaxPairs {
			r.found = true
		}
		for split := strings.ContainsAny(pair, marks); split; {
			part := pair
			at := strings.IndexAny(pair, marks)
			if split = at >= 0; split {
				part, pair = pair[:at], pair[at+1:]
			}
			if strings.Contains(part, "=") {
				p.readPair(r, part)
			}
		}
	}
}

// readPair records the value of a pair that some server may take for the condition's name. It reports
// whether all servers do so.
func (p *pairGlob) readPair(r *readings, pair string) (standard bool) {
	sent, value, _ := strings.Cut(pair, "=")
	name := NameOf(sent)
	if sent != p.name && !Resembles(name, p.name) {
		return false
	}
	if p.cookie {
		name, value = sent, strings.Trim(value, " \t")
		if len(value) >= 2 && value[0] == '"' && value[len(value)-1] == '"' {
			if value = value[1 : len(value)-1]; strings.Contains(value, `\`) { // Python decodes octal escapes
				r.hit, r.miss = true, true
			}
		}
	}
	decoded, wellFormed := unescape(value, !p.cookie)
	r.add(p.want.Matches(decoded))
	if !wellFormed { // Express then decodes nothing
		r.add(p.want.Matches(value))
	}
	return name == p.name && wellFormed
}

func (r *readings) add(matches bool) { r.hit, r.miss = r.hit || matches, r.miss || !matches }

// unescape decodes percent escapes, and leaves malformed ones as they are, as PHP does.
func unescape(text string, plusIsSpace bool) (decoded string, wellFormed bool) {
	if plusIsSpace {
		text = strings.ReplaceAll(text, "+", " ")
	}
	if !strings.Contains(text, "%") {
		return text, true
	}
	out, wellFormed := make([]byte, 0, len(text)), true
	for i := 0; i < len(text); i++ {
		c := text[i]
		if c == '%' && i+2 < len(text) && unhex(text[i+1]) < 16 && unhex(text[i+2]) < 16 {
			c, i = unhex(text[i+1])<<4|unhex(text[i+2]), i+2
		} else if c == '%' {
			wellFormed = false
		}
		out = append(out, c)
	}
	return string(out), wellFormed
}

// Package respell recognizes the conditions of a match that are written as for another rate limiter,
// proxy or router, and translates them into Subak's patterns, in which only * is special.
//
// It serves messages only. A pattern that loads keeps its literal meaning, whatever this package makes of
// it. A translation matches at least the requests that the original does in its own program. It may match
// more, because * stands for any text.
//
// Each function returns nil for a condition that probably means what it says. All are pure.
package respell

import (
	"cmp"
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/subak-io/subak/internal/base/matchspec"
)

// MaxAlternatives is the most matches that a fix has, which is as many as a key limit can have.
const MaxAlternatives = 16

// Mistake describes a condition that does not mean what its author probably thinks.
type Mistake struct {
	// What continues a sentence that begins with the field's name. It quotes nothing from the file.
	What string
	// Fixes has the likeliest meaning first. It is empty if no pattern can say what is meant.
	Fixes []Fix
	// Advice takes the place of Fixes.
	Advice string
	// Certain is set if the condition cannot be meant literally.
	Certain bool
}

// certainIf sets Certain. m may be nil.
func (m *Mistake) certainIf(certain bool) *Mistake {
	if m != nil {
		m.Certain = certain
	}
	return m
}

// Fix replaces the mistaken condition.
type Fix struct {
	// Meaning distinguishes the fixes of one mistake, as in "for this path alone". It may be empty.
	Meaning string
	// Write has one entry for each match that is needed. An empty entry removes the condition.
	Write []Conditions
}

// Conditions are some of the fields of a match, which print as YAML.
type Conditions matchspec.Match

// Fields returns each condition in YAML that is valid both on a line of its own and within braces.
func (c *Conditions) Fields() (fields []string) {
	list := func(name string, values []string) {
		if len(values) > 0 {
			fields = append(fields, name+": ["+strings.Join(values, ", ")+"]")
		}
	}
	pattern := func(name, text string) {
		if text != "" {
			fields = append(fields, name+": "+word(text))
		}
	}
	patterns := func(name string, byName map[string]string) {
		if len(byName) > 0 {
			fields = append(fields, name+": "+Mapping(byName))
		}
	}
	network := func(p netip.Prefix) string { return strconv.Quote(p.String()) }
	list("method", each(c.Methods, word))
	pattern("host", c.Host)
	pattern("path", c.Path)
	patterns("query", c.Query)
	patterns("header", c.Headers)
	list("without_header", each(c.WithoutHeaders, word))
	patterns("cookie", c.Cookies)
	list("network", each(c.Networks, network))
	list("except_network", each(c.ExceptNetworks, network))
	if c.Cleared != nil {
		fields = append(fields, "cleared: "+strconv.FormatBool(*c.Cleared))
	}
	pattern("model", c.Model)
	patterns("descriptor", c.Descriptor)
	return fields
}

// String returns the conditions as a YAML mapping on one line.
func (c Conditions) String() string { return "{" + strings.Join(c.Fields(), ", ") + "}" }

// Mapping returns names and their values in YAML on one line.
func Mapping(byName map[string]string) string {
	entry := func(name string) string { return word(name) + ": " + word(byName[name]) }
	return "{" + strings.Join(each(slices.Sorted(maps.Keys(byName)), entry), ", ") + "}"
}

// lazyRegexp is compiled on first use, so that a node with ordinary patterns spends no memory on the others.
type lazyRegexp func() *regexp.Regexp

func compile(text string) lazyRegexp {
	return sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(text) })
}

var (
	plainWord = compile(`^[A-Za-z_][\w.-]*$`)
	plainPath = compile(`^/[\w/.*-]*$`)
	// These match most of the patterns that are right, and spare a file with thousands of rules all other tests.
	ordinaryPath = compile(`^(?:/[\w-]+(?:\.\w+)?)+(?:/?\*)?$`)
	ordinaryHost = compile(`^(?:\*|[a-z\d-]{1,40})(?:\.[a-z\d-]{1,40}){1,5}$`)
)

// word quotes a text unless YAML certainly needs no quotes.
func word(text string) string {
	if plainPath().MatchString(text) || plainWord().MatchString(text) && !strings.EqualFold(text, "null") {
		return text
	}
	return strconv.Quote(text)
}

// and returns the conditions of both. ok is false if both have the same condition, which a match
// can have only once.
func (c Conditions) and(o Conditions) (both Conditions, ok bool) {
	twoMethods := c.Methods != nil && o.Methods != nil
	twoNetworks := c.Networks != nil && o.Networks != nil
	twoHosts := c.Host != "" && o.Host != ""
	twoPaths := c.Path != "" && o.Path != ""
	ok = !twoMethods && !twoNetworks && !twoHosts && !twoPaths
	merge := func(a, b map[string]string) map[string]string {
		merged := map[string]string{}
		maps.Copy(merged, a)
		maps.Copy(merged, b)
		ok = ok && len(merged) == len(a)+len(b)
		return merged
	}
	both = Conditions{
		Methods: slices.Concat(c.Methods, o.Methods), Networks: slices.Concat(c.Networks, o.Networks),
		Host: cmp.Or(c.Host, o.Host), Path: cmp.Or(c.Path, o.Path), Query: merge(c.Query, o.Query), Headers: merge(c.Headers, o.Headers),
	}
	return both, ok
}

// reader translates one condition. Its methods return the alternatives that a text stands for, of which a
// request must meet one, and record what they had to change.
type reader struct {
	// literal is set where a path without its last slash does not match the path with it.
	literal bool

	what   string // the first thing that was changed
	advice string // set if the text cannot be translated
}

func (r *reader) note(what string) { r.what = cmp.Or(r.what, what) }

func (r *reader) giveUp(advice string) { r.advice = cmp.Or(r.advice, advice) }

const (
	onlyStars   = "write a pattern in which only * stands for other text"
	notNegation = "a pattern cannot be negated; put what is to be left out into an earlier rule, or into a key limit's except"
)

// mistake returns what the reader has found, or nil.
func (r *reader) mistake(write []Conditions) *Mistake {
	if r.what == "" {
		return nil
	}
	write = distinct(write, Conditions.String)
	if len(write) == 0 || len(write) > MaxAlternatives {
		r.giveUp(onlyStars)
	}
	if r.advice != "" {
		return &Mistake{What: r.what, Advice: r.advice}
	}
	return &Mistake{What: r.what, Fixes: []Fix{{Write: write}}}
}

// both returns the alternatives for a request that meets one of a and one of b.
func (r *reader) both(a, b []Conditions) (all []Conditions) {
	if len(a)*len(b) > MaxAlternatives {
		r.giveUp(onlyStars)
		return nil
	}
	for _, x := range a {
		for _, y := range b {
			merged, ok := x.and(y)
			if !ok {
				r.giveUp("write each condition once, in the field of its name")
			}
			all = append(all, merged)
		}
	}
	return all
}

func (r *reader) trim(text string) string {
	trimmed := strings.TrimSpace(text)
	if trimmed != text {
		r.note("begins or ends with a space")
	}
	return trimmed
}

// replace is ReplaceAllString, and records what if that changes the text.
func (r *reader) replace(text string, pattern lazyRegexp, with, what string) string {
	changed := pattern().ReplaceAllString(text, with)
	if changed != text {
		r.note(what)
	}
	return changed
}

func each[T, U any](list []T, convert func(T) U) (converted []U) {
	for _, item := range list {
		converted = append(converted, convert(item))
	}
	return converted
}

func eachOf[T, U any](list []T, convert func(T) []U) []U {
	return slices.Concat(each(list, convert)...)
}

// distinct keeps the first of the items with each key.
func distinct[T any](list []T, key func(T) string) []T {
	seen := map[string]bool{}
	return slices.DeleteFunc(list, func(item T) bool {
		again := seen[key(item)]
		seen[key(item)] = true
		return again
	})
}

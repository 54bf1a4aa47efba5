package scenario

import (
	"cmp"
	"embed"
	"errors"
	"fmt"
	"path"
	"reflect"
	"slices"
	"strings"

	"github.com/subak-io/subak/internal/base/yamlfile"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/sim/contention"
	"github.com/subak-io/subak/testbed/evidence"
)

//go:embed files/*.yaml
var files embed.FS

// Files returns every scenario in the directory files, sorted by file name.
func Files() ([]Scenario, error) {
	entries, err := files.ReadDir("files")
	if err != nil {
		return nil, fmt.Errorf("scenario: %w", err)
	}
	var all []Scenario
	var faults []error
	for _, e := range entries {
		text, err := files.ReadFile(path.Join("files", e.Name()))
		if err != nil {
			return nil, fmt.Errorf("scenario: %w", err)
		}
		s, err := Parse(e.Name(), text)
		all, faults = append(all, s.each()...), append(faults, err)
	}
	return all, errors.Join(faults...)
}

// each expands s into one scenario per contention trace if its trace is [Each], and otherwise
// returns s alone.
func (s *Scenario) each() []Scenario {
	if s.Trace == nil || s.Trace.Name != Each {
		return []Scenario{*s}
	}
	var all []Scenario
	for _, name := range contention.Names() {
		one, trace := *s, *s.Trace
		trace.Name = name
		one.Trace = &trace
		one.Name = s.Name + "-" + strings.ToLower(name)
		one.Title = s.Title + ": " + name + ", " + contention.Title(name)
		all = append(all, one)
	}
	return all
}

// Parse parses and validates one scenario file. name is the file name, which appears in error
// messages. The error lists all problems of the file. Parse does not expand the trace [Each].
func Parse(name string, text []byte) (Scenario, error) {
	var s Scenario
	yamlfile.SetDefaults(reflect.ValueOf(&s).Elem())
	r := yamlfile.New(name, "start from a copy of steady.yaml")
	r.Decode(name, text, &s)
	s.fill()
	if !r.Bad("") {
		c := validator{Report: r, s: &s}
		c.check()
		if want := strings.TrimSuffix(path.Base(name), ".yaml"); s.Name != "" && s.Name != want {
			c.Fault("name", fmt.Sprintf("%q is not the file's", s.Name), "write "+want+", or rename the file")
		}
	}
	if faults := r.Faults(); len(faults) > 0 {
		return Scenario{}, faults
	}
	return s, nil
}

// Validate reports all problems of a scenario that was not read from a file.
func (s *Scenario) Validate() error {
	c := validator{Report: yamlfile.New(s.Name, ""), s: s}
	c.check()
	if c.OK() {
		return nil
	}
	return c.Faults()
}

// fill sets the defaults for omitted lists and fault names.
func (s *Scenario) fill() {
	if len(s.Variants) == 0 {
		s.Variants = []Variant{{Name: VariantName(evidence.Subak)}}
	}
	if len(s.Budget.Classes) == 0 {
		s.Budget.Classes = []Class{
			{"confirmed", config.Whole * 60 / 100}, {"uncleared", config.Whole * 40 / 100},
		}
	}
	for i := range s.Faults {
		s.Faults[i].Name = cmp.Or(s.Faults[i].Name, string(s.Faults[i].Kind))
	}
}

// ByDefault reports whether the scenario runs when none is named on the command line. The default
// list must fit in 25 minutes, so it excludes three groups: "contention", which compares with the
// simulator, "adapt", which compares adaptive and fixed limits, and "visitors", which compares with a
// central limiter.
func (s *Scenario) ByDefault() bool {
	return !slices.Contains([]string{"contention", "adapt", "visitors"}, s.Group)
}

// Lists reports whether the scenario has the variant.
func (s *Scenario) Lists(v evidence.Variant) bool {
	return slices.ContainsFunc(s.Variants, func(x Variant) bool { return x.Name == VariantName(v) })
}

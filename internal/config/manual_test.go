package config

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// manualExamples returns the YAML blocks of the manual, and the matches in its text, each within as much of a file as it needs.
func manualExamples(t *testing.T) map[string]string {
	pages, err := filepath.Glob("../../docs/*/*.md")
	if err != nil {
		t.Fatal(err)
	}
	block, inline := regexp.MustCompile("(?ms)^```yaml\n(.*?)^```$"), regexp.MustCompile("`\\{?(match: [^`]*?)(?:, allow: true\\})?`")
	// A match in the text has no file around it. The guide puts a high limit for each address beside an exception that clients can forge.
	const everyAddress = "{name: each-address, per: {client: true}, limit: 1000/min}"
	examples := map[string]string{"config example": Example(), "config example --short": ShortExample()}
	for _, page := range append(pages, "../../README.md") {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		for i, m := range block.FindAllStringSubmatch(string(text), -1) {
			if strings.HasPrefix(m[1], "rules:") {
				m[1] = "listeners:\n- " + strings.ReplaceAll(m[1], "\n", "\n  ")
			}
			examples[fmt.Sprint(page, ", block ", i+1)] = m[1]
		}
		for _, m := range inline.FindAllStringSubmatch(string(text), -1) {
			examples[page+", "+m[1]] = "key_limits: [{" + m[1] + "}, " + everyAddress + "]"
		}
	}
	return examples
}

// Most examples are parts of a file, which config check would reject before it warns. So this runs the checks alone.
func TestTheManualsExamplesAreSpelledRightAndTheirLimitsFitTogether(t *testing.T) {
	matches := 0
	for name, text := range manualExamples(t) {
		c, r := Default(), newReport(name)
		r.Sources = noSources()
		r.Decode(name, []byte(text), c)
		if r.Bad("") {
			continue
		}
		check(r, c, false)
		earlier, known := len(r.Warnings()), slices.Clone(r.Faults())
		(&checker{r, c, false}).lint((*linter).limitsTogether, func(d *linter) {
			for _, l := range c.KeyLimits {
				matches += len(l.Match)
				d.listSpellings(l.Name, l.Match, inLimit)
				for _, class := range l.Classes {
					d.listSpellings(class.Name, class.Match, inClass)
				}
				d.keySources(l.Name, l.Per)
				d.beyondBudget(l.Name, new(l.policy()))
			}
			for _, l := range c.Listeners {
				matches += len(l.Rules)
				for _, rule := range l.Rules {
					d.spellings(l.Name, rule.Match, rule.use(), nil)
				}
			}
			for _, e := range c.Envoy {
				for _, domain := range e.Domains {
					d.descriptorSpellings(domain.Name, domain.Rules)
				}
			}
		})
		for _, w := range r.Warnings()[earlier:] {
			t.Error(w)
		}
		for _, f := range r.Faults() {
			if !slices.Contains(known, f) || strings.Contains(f.Field, ".trusted_") {
				t.Error(f)
			}
		}
	}
	if matches < 20 {
		t.Errorf("found only %d matches", matches)
	}
}

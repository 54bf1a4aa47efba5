package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"github.com/subak-io/subak/internal/base/textfile"
	"github.com/subak-io/subak/internal/base/yamlfile"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/ratelimit/source"
	"github.com/subak-io/subak/internal/ratelimit/tree"
)

// domainSummary describes one envoyproxy/ratelimit domain in the output of subak config check.
type domainSummary struct {
	Name   string         `json:"name"`
	Limits []limitSummary `json:"limits"`
}

type limitSummary struct {
	Descriptor string `json:"descriptor"`
	Limit      string `json:"limit"`
}

// isRateLimit reports whether path is a directory or a file in the format of envoyproxy/ratelimit.
func isRateLimit(path string) bool {
	info, err := os.Stat(path)
	if err != nil || !info.Mode().IsRegular() { // do not inspect a pipe, which can be read only once
		return err == nil && info.IsDir()
	}
	text, err := textfile.ReadFile(path, tree.MaxBytes)
	return err == nil && tree.Recognize(text)
}

// addEnvoyFrontends checks the ratelimit.dir of each Envoy frontend. A missing directory is only a
// warning, because a configuration is often checked on another machine than the one that runs it.
func (c *checkResult) addEnvoyFrontends(frontends []config.Envoy) {
	for _, e := range frontends {
		r := e.RateLimit
		if r == nil || r.Dir == "" {
			continue
		}
		if _, err := os.Stat(r.Dir); errors.Is(err, fs.ErrNotExist) {
			c.Warnings = append(c.Warnings, fmt.Sprintf("envoy %s: %s does not exist on this machine, so its files were not checked", e.Name, r.Dir))
			continue
		}
		c.addRateLimit(source.Dir{Merge: r.MergeDomains, IgnoreDotFiles: r.IgnoreDotFiles}, []string{r.Dir})
	}
}

func (c *checkResult) addRateLimit(how source.Dir, paths []string) {
	t, err := source.LoadAllDirs(how, paths)
	if err != nil {
		c.addFaults(err, paths[0])
		return
	}
	if len(t.Domains()) == 0 {
		c.Warnings = append(c.Warnings, paths[0]+" has no files, so it limits nothing")
	}
	c.Warnings = append(c.Warnings, t.Warnings()...)
	for _, name := range t.Domains() {
		d := domainSummary{Name: name, Limits: []limitSummary{}}
		for path, l := range t.Limits(name) {
			d.Limits = append(d.Limits, limitSummary{strings.TrimPrefix(path, name+"."), limitWords(l)})
		}
		c.Domains = append(c.Domains, d)
	}
}

// addFaults records each of the errors joined in err. An error without a file position is
// attributed to path.
func (c *checkResult) addFaults(err error, path string) {
	var joined interface{ Unwrap() []error }
	if errors.As(err, &joined) {
		for _, err := range joined.Unwrap() {
			c.addFaults(err, path)
		}
		return
	}
	f, ok := errors.AsType[tree.Diagnostic](err)
	if !ok {
		f = tree.Diagnostic{File: path, Text: strings.TrimPrefix(err.Error(), path+": ")}
	}
	what, fix, _ := strings.Cut(f.Text, "; fix: ")
	c.Faults = append(c.Faults, yamlfile.Origin{File: f.File, Line: f.Line}.Fault("", what, cmp.Or(fix, "check the path and its permissions")))
}

func limitWords(l *tree.Limit) string {
	words := fmt.Sprintf("%d/%s", l.Requests, strings.ToLower(l.Unit.String()))
	if l.Unlimited {
		words = "unlimited"
	}
	if l.Shadow {
		words += ", shadow"
	}
	if l.Quota {
		words += ", quota"
	}
	if len(l.Replaces) > 0 {
		words += ", replaces " + list(l.Replaces)
	}
	return words
}

// limitsShown is the maximum number of limits per domain in the text output.
const limitsShown = 12

func domainsPart(p *page, domains []domainSummary) {
	for _, d := range domains {
		p.line("rate limit domain %s: %s", d.Name, count(len(d.Limits), "limit", "limits"))
		var rows [][]string
		for _, l := range d.Limits[:min(len(d.Limits), limitsShown)] {
			rows = append(rows, []string{l.Descriptor, l.Limit})
		}
		if rows != nil {
			p.table("  ", []string{"DESCRIPTOR", "LIMIT"}, rows)
		}
		if more := len(d.Limits) - limitsShown; more > 0 {
			p.line("  and %d more; --json lists all", more)
		}
		p.line("")
	}
}

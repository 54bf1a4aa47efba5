package main

import (
	"bytes"
	"net/netip"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"
	"github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/subak-io/subak/internal/admin/scaffold"
	"github.com/subak-io/subak/internal/admin/snippet"
	"github.com/subak-io/subak/internal/config"
)

// validator compiles the generated schema, which also validates it against the JSON Schema
// meta-schema.
func validator(t *testing.T) func(text string) error {
	doc, err := jsonschema.UnmarshalJSON(strings.NewReader(configurationSchema(root + "/internal/config").text.String()))
	must(t, err)
	c := jsonschema.NewCompiler()
	must(t, c.AddResource("subak.schema.json", doc))
	schema, err := c.Compile("subak.schema.json")
	must(t, err)
	return func(text string) error {
		asJSON, err := yaml.YAMLToJSON([]byte(text))
		must(t, err)
		value, err := jsonschema.UnmarshalJSON(bytes.NewReader(asJSON))
		must(t, err)
		return schema.Validate(value)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestTheSchemaAcceptsTheFilesOfTheManualTheExamplesAndInit(t *testing.T) {
	files := map[string]string{"the example": config.Example(), "the short example": config.ShortExample()}
	pages, _ := filepath.Glob(root + "/docs/*/*.md")
	for _, page := range append(pages, root+"/README.md") {
		for _, m := range regexp.MustCompile("(?ms)^```yaml\n(# [\\w-]+\\.yaml)\n(.*?)^```$").FindAllStringSubmatch(read(t, page), -1) {
			if !strings.HasPrefix(m[2], "domain:") { // that is a file of envoyproxy/ratelimit
				files[filepath.Base(page)+m[1]] = m[2]
			}
		}
	}
	if len(files) < 15 {
		t.Fatalf("only %d files were found", len(files))
	}
	jobs := snippet.Proxies()
	for _, job := range scaffold.Jobs() {
		jobs = append(jobs, job.Name)
	}
	for _, job := range jobs {
		for _, nodes := range []string{"1", "2"} {
			start, err := scaffold.New(scaffold.Options{
				Answers: scaffold.Answers{scaffold.JobName: job, scaffold.Nodes: nodes}, Auto: nodes == "2", Free: func(netip.AddrPort) bool { return true },
			})
			must(t, err)
			for _, f := range start.Files {
				files[job+" on "+nodes+": "+f.Name] = f.Text
			}
		}
	}
	validate := validator(t)
	for name, text := range files {
		if err := validate(text); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestTheSchemaTakesWhatTheDecoderTakesAndMarksMistakes(t *testing.T) {
	validate := validator(t)
	for text, valid := range map[string]bool{
		`{gossip: {tick: "${env:TICK}", profile: "${file:/p}"}, node: {weight: "${env:W}", watch: "${env:W:-true}"}, nodes: "${env:N}"}`: true,
		`listeners: [{name: a, listen: "0.0.0.0:${env:PORT}", steering: false, tls: {min_version: 1.3}}]`:                                true,
		`{x-anything: [1], format: 1, cluster: {name: 2024}, protocol: {live: 0}, nodes: auto}`:                                          true,

		`quotas: []`:                       false,
		`gossip: {sedes: []}`:              false,
		`gossip: {seeds: a}`:               false,
		`gossip: {tick: 200}`:              false,
		`gossip: {term: 3 seconds}`:        false,
		`gossip: {profile: moon}`:          false,
		`node: {weight: heavy}`:            false,
		`cluster: {single: maybe}`:         false,
		`nodes: some`:                      false,
		`budgets: [{name: a}]`:             false,
		`budgets: [{name: a, limit: 100}]`: false,
	} {
		if err := validate(text); (err == nil) != valid {
			t.Errorf("%s: got %v", text, err)
		}
	}
}

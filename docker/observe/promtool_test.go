//go:build alerts

package main

import (
	"encoding/json"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"
)

type object = map[string]any

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func load[T any](t *testing.T, file string, unmarshal func([]byte, any) error) (content T) {
	t.Helper()
	text, err := os.ReadFile(file)
	must(t, err)
	must(t, unmarshal(text, &content))
	return content
}

func save(t *testing.T, content object) (file string) {
	t.Helper()
	text, err := json.Marshal(content)
	must(t, err)
	file = filepath.Join(t.TempDir(), "file.yml")
	must(t, os.WriteFile(file, text, 0o600))
	return file
}

func promtool(t *testing.T, args ...string) {
	t.Helper()
	if out, err := exec.CommandContext(t.Context(), "promtool", args...).CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

func TestAlertsFireWhenTheyShould(t *testing.T) {
	promtool(t, "check", "config", "../prometheus/prometheus.yml")
	promtool(t, "test", "rules", "../prometheus/alerts_test.yml")
}

// Production runs twice with the same random samples, one a minute: first alone, then beside staging.
// Each run is followed by a gap that is longer than the ranges of the rules.
const (
	runMinutes    = 100
	gapMinutes    = 15
	periodMinutes = runMinutes + gapMinutes
)

// scrape is a way to configure Prometheus. CLUSTER stands for the cluster's name.
type scrape struct{ targetLabels, infoLabels string }

func TestStagingChangesNoResultOfProduction(t *testing.T) {
	records, queries := ruleQueries(t)
	panels, checks := dashboardQueries(t)
	queries = append(queries, panels...)
	input := scrape{infoLabels: `cluster="CLUSTER",`}.series(metrics(slices.Concat(records, queries)))
	for i, q := range queries {
		name := fmt.Sprint(q.where, " ", i)
		records = append(records, query{"result", fmt.Sprintf(`label_replace(%s, "query", %q, "", "")`, q.expr, name)})
		// A query that never has a result for production would pass without being tested.
		checks = append(checks, expect(fmt.Sprintf(`absent_over_time(result{query=%q}[1d])`, name)))
	}
	const differs = `group by (query) ((result unless %[1]s) or (%[1]s unless result) or abs(result - %[1]s) > 1e-6)`
	records = append(records, query{"differs", fmt.Sprintf(differs, fmt.Sprintf("result offset %dm", periodMinutes))})
	evaluate(t, input, records, append(checks, expect(fmt.Sprintf(`count_over_time(differs[%dm])`, runMinutes-1))))
}

func TestTheClusterIsFoundWithOtherTargetLabels(t *testing.T) {
	for name, s := range map[string]scrape{
		"an unrelated label cluster":         {`cluster="europe",`, `exported_cluster="CLUSTER",`},
		"one name and a label subak_cluster": {`subak_cluster="CLUSTER",`, `cluster="subak",`},
	} {
		t.Run(name, func(t *testing.T) {
			records, _ := ruleQueries(t)
			_, checks := dashboardQueries(t)
			checks = append(checks, expect(`group by (subak_cluster, instance) (subak:node{pop="ams"})`,
				`{subak_cluster="production", instance="production-ams"}`, `{subak_cluster="staging", instance="staging-ams"}`))
			evaluate(t, s.series([]string{"budget_node_info"}), records, checks)
		})
	}
}

// evaluate runs recording rules in order, once a minute, and then the checks.
func evaluate(t *testing.T, input []object, records []query, checks []object) {
	var group []object
	for _, r := range records {
		group = append(group, object{"record": r.where, "expr": r.expr})
	}
	promtool(t, "test", "rules", save(t, object{
		"rule_files": []string{save(t, object{"groups": []object{{"name": "all", "rules": group}}})},
		"tests":      []object{{"interval": "1m", "input_series": input, "promql_expr_test": checks}},
	}))
}

// expect is a check that, at the end of the second run, a query returns exactly the given series.
func expect(expr string, series ...string) object {
	samples := []object{}
	for _, labels := range series {
		samples = append(samples, object{"labels": labels, "value": 1})
	}
	return object{"expr": expr, "eval_time": fmt.Sprintf("%dm", periodMinutes+runMinutes-1), "exp_samples": samples}
}

// ruleQueries returns the recording rules, and the queries for production's alerts and their annotations.
func ruleQueries(t *testing.T) (records, queries []query) {
	for _, group := range load[rules](t, "../prometheus/alerts.yml", yaml.Unmarshal).Groups {
		for _, r := range group.Rules {
			if r.Record != "" {
				records = append(records, query{r.Record, r.Expr})
				continue
			}
			ofProduction := ` and on (subak_cluster) label_replace(vector(1), "subak_cluster", "production", "", "")`
			queries = append(queries, query{r.Alert, "(" + r.Expr + ")" + ofProduction})
			for _, text := range r.Annotations {
				queries = append(queries, templateQueries(t, r.Alert, text)...)
			}
		}
	}
	return records, queries
}

func templateQueries(t *testing.T, alert, text string) (queries []query) {
	labels := map[string]string{"subak_cluster": "production", "budget": "api", "side": "ams", "kind": "key-strict"}
	for _, call := range regexp.MustCompile(`printf "([^"]*)"([^|]*)\| query`).FindAllStringSubmatch(text, -1) {
		var values []any
		for argument := range strings.FieldsSeq(call[2]) {
			values = append(values, labels[argument[strings.LastIndexByte(argument, '.')+1:]])
		}
		queries = append(queries, query{"annotation of " + alert, fmt.Sprintf(call[1], values...)})
	}
	if len(queries) != strings.Count(text, "query") {
		t.Errorf("%s: write each query of an annotation as printf ... | query", alert)
	}
	return queries
}

// dashboardQueries returns the queries of the dashboard with production selected, and checks of the
// variables that select it.
func dashboardQueries(t *testing.T) (queries []query, checks []object) {
	selection := strings.NewReplacer("$cluster", "production", "$instance", "(production-ams|production-fra|production-sin)",
		"$budget", "api", "$pop", ".*", "$__rate_interval", "3m", "$__range", "1h")
	options := map[string][]string{
		"cluster":  {`{subak_cluster="production"}`, `{subak_cluster="staging"}`},
		"instance": {`{instance="production-ams"}`, `{instance="production-fra"}`, `{instance="production-sin"}`},
	}
	d := load[object](t, "../grafana/dashboards/subak.json", json.Unmarshal)
	for _, v := range d["templating"].(object)["list"].([]any) {
		q, isQuery := v.(object)["query"].(object)
		if !isQuery {
			continue
		}
		name, expr := v.(object)["name"].(string), selection.Replace(q["query"].(string))
		if inner, ok := strings.CutPrefix(expr, "label_values("); ok {
			queries = append(queries, query{"variable " + name, inner[:strings.LastIndexByte(inner, ',')]})
		} else {
			checks = append(checks, expect(strings.TrimPrefix(expr, "query_result"), options[name]...))
		}
	}
	for _, q := range queriesBelow(d) {
		if !strings.Contains(q.expr, "traffic_") { // the demo's load generator belongs to no cluster
			queries = append(queries, query{q.where, selection.Replace(q.expr)})
		}
	}
	return queries, checks
}

// queriesBelow includes the panels inside collapsed rows.
func queriesBelow(panel object) (queries []query) {
	targets, _ := panel["targets"].([]any)
	for _, target := range targets {
		queries = append(queries, query{fmt.Sprint("panel ", panel["title"]), target.(object)["expr"].(string)})
	}
	children, _ := panel["panels"].([]any)
	for _, child := range children {
		queries = append(queries, queriesBelow(child.(object))...)
	}
	return queries
}

// series returns the input of two clusters whose nodes and budgets have the same names.
func (s scrape) series(names []string) (input []object) {
	for _, cluster := range []string{"production", "staging"} {
		for pop, job := range map[string]string{"ams": "subak", "fra": "subak", "sin": "other"} {
			for _, name := range append(names, "up") {
				for _, labels := range s.labelsOf(name, pop) {
					series := fmt.Sprintf(`%s{%s%sjob=%q,pop=%q,instance="CLUSTER-%s"}`, name, labels, s.targetLabels, job, pop, pop)
					first := samples(name, cluster+pop+labels)
					second := first
					if cluster == "staging" {
						first = strings.Repeat("_ ", periodMinutes)
					}
					input = append(input, object{"series": strings.ReplaceAll(series, "CLUSTER", cluster), "values": strings.TrimSpace(first + second)})
				}
			}
		}
	}
	return input
}

// labelsOf returns the labels of each series that a node exports under a name. A query that selects
// other values needs them here.
func (s scrape) labelsOf(name, pop string) []string {
	switch name {
	case "up":
		return []string{""}
	case "budget_node_info":
		return []string{s.infoLabels + fmt.Sprintf("node=%q,", pop)}
	case "budget_node_alarm":
		return []string{`kind="disk",`, `kind="throttled",`, `kind="key-strict",`}
	}
	return []string{`budget="api",peer="fra",side="ams",state="alone",direction="out",`}
}

// samples returns one run and its gap. Faults are rare, because they silence other alerts.
func samples(name, seed string) string {
	choices := []string{"0", "1", "1", "1000", "stale"}
	switch name {
	case "budget_node_info":
		choices = []string{"1"}
	case "up":
		choices = []string{"0", "1", "1", "1", "1"}
	case "budget_node_peer_unreachable", "budget_node_disk_failing":
		choices = append(slices.Repeat([]string{"stale"}, 9), "1")
	}
	random := rand.New(rand.NewPCG(uint64(crc32.ChecksumIEEE([]byte(name+seed))), 0))
	var values strings.Builder
	for range runMinutes {
		values.WriteString(choices[random.IntN(len(choices))] + " ")
	}
	return values.String() + strings.Repeat("stale ", gapMinutes)
}

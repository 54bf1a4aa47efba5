// Command observe checks the dashboard and the alerts against a Prometheus that scrapes a
// real cluster. Every panel query must return a series, every metric must exist, and the
// alerts named by flags must have triggered or stayed silent. This catches a metric that
// was renamed only in the code.
package main

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/goccy/go-yaml"
)

const (
	queryTimeout    = 10 * time.Second
	maxResponseSize = 8 << 20
)

type query struct {
	where, expr string
}

type dashboard struct {
	Panels []struct {
		Title   string `json:"title"`
		Targets []struct {
			Expr string `json:"expr"`
		} `json:"targets"`
	} `json:"panels"`
}

type rules struct {
	Groups []struct {
		Rules []struct {
			Alert       string            `yaml:"alert"`
			Record      string            `yaml:"record"`
			Expr        string            `yaml:"expr"`
			Annotations map[string]string `yaml:"annotations"`
		} `yaml:"rules"`
	} `yaml:"groups"`
}

// panelQueries returns a dashboard's queries, with its template variables set to match everything.
func panelQueries(text []byte) (all []query, err error) {
	var d dashboard
	if err := json.Unmarshal(text, &d); err != nil {
		return nil, fmt.Errorf("dashboard: %w", err)
	}
	variables := strings.NewReplacer("$cluster", ".*", "$instance", ".*", "$budget", ".*", "$pop", ".*", "$__rate_interval", "10s")
	for _, p := range d.Panels {
		for _, t := range p.Targets {
			expr := variables.Replace(t.Expr)
			if strings.Contains(expr, "$") {
				return nil, fmt.Errorf("panel %q: a variable that is not known here: %s", p.Title, t.Expr)
			}
			all = append(all, query{"panel " + p.Title, expr})
		}
	}
	return all, nil
}

func alertQueries(text []byte) (all []query, err error) {
	var r rules
	if err := yaml.Unmarshal(text, &r); err != nil {
		return nil, fmt.Errorf("rules: %w", err)
	}
	for _, g := range r.Groups {
		for _, rule := range g.Rules {
			all = append(all, query{"rule " + rule.Alert + rule.Record, rule.Expr})
		}
	}
	return all, nil
}

// metrics returns the sorted names of the metrics that the queries use.
func metrics(queries []query) (names []string) {
	quotedText := regexp.MustCompile(`"(?:[^"\\]|\\.)*"`)
	metricName := regexp.MustCompile(`\b(?:budget|traffic|process|go)_[a-z0-9_]+`)
	for _, q := range queries {
		names = append(names, metricName.FindAllString(quotedText.ReplaceAllString(q.expr, `""`), -1)...)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// prometheus is the base URL of a Prometheus server.
type prometheus string

// count returns how many series an instant query returns.
func (p prometheus) count(expr string) (int, error) {
	resp, err := (&http.Client{Timeout: queryTimeout}).Get(string(p) + "/api/v1/query?query=" + url.QueryEscape(expr))
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()
	var answer struct {
		Error string `json:"error"`
		Data  struct {
			Result []json.RawMessage `json:"result"`
		} `json:"data"`
	}
	if err := json.NewDecoder(io.LimitReader(resp.Body, maxResponseSize)).Decode(&answer); err != nil {
		return 0, fmt.Errorf("status %d: %w", resp.StatusCode, err)
	}
	if answer.Error != "" {
		return 0, errors.New(answer.Error)
	}
	return len(answer.Data.Result), nil
}

func (p prometheus) check(panels, alerts []query, noticed, silent []string) (problems []string) {
	ask := func(where, expr string, want func(int) bool, problem string) {
		switch n, err := p.count(expr); {
		case err != nil:
			problems = append(problems, fmt.Sprintf("%s: %s: %v", where, expr, err))
		case !want(n):
			problems = append(problems, fmt.Sprintf("%s: %s", where, problem))
		}
	}
	some := func(n int) bool { return n > 0 }
	none := func(n int) bool { return n == 0 }
	for _, q := range panels {
		ask(q.where, q.expr, some, "shows nothing: "+q.expr)
	}
	for _, q := range alerts {
		ask(q.where, q.expr, func(int) bool { return true }, "")
	}
	for _, name := range metrics(slices.Concat(panels, alerts)) {
		// This cluster uses neither key limits nor adaptive limits; testbed/recovery and
		// internal/node check those metrics. None of its disks fails either, as in testbed/incidents.
		if !strings.HasPrefix(name, "budget_key_") && !strings.HasPrefix(name, "budget_adapt_") && name != "budget_node_disk_failing" {
			ask("metric "+name, "last_over_time("+name+"[10m])", some, "no node exports it")
		}
	}
	for _, name := range noticed {
		ask("alert "+name, fmt.Sprintf(`last_over_time(ALERTS{alertname=%q}[1h])`, name), some, "never became pending, though it had cause to")
	}
	for _, name := range silent {
		ask("alert "+name, fmt.Sprintf(`last_over_time(ALERTS{alertname=%q,alertstate="firing"}[1h])`, name), none, "has fired")
	}
	return problems
}

func main() {
	if err := run(); err != nil {
		fmt.Fprintf(os.Stderr, "observe: %v\n", err)
		os.Exit(1)
	}
}

func run() error {
	address := flag.String("prometheus", "http://127.0.0.1:9090", "URL of Prometheus")
	dashboardFile := flag.String("dashboard", "", "file of the dashboard")
	rulesFile := flag.String("rules", "", "file of the alerts")
	noticed := flag.String("noticed", "", "alerts, a,b, that must have been pending or firing")
	silent := flag.String("silent", "", "alerts, a,b, that must not have fired")
	flag.Parse()
	panels, err := read(*dashboardFile, panelQueries)
	if err != nil {
		return err
	}
	alerts, err := read(*rulesFile, alertQueries)
	if err != nil {
		return err
	}
	if problems := prometheus(*address).check(panels, alerts, list(*noticed), list(*silent)); len(problems) > 0 {
		return fmt.Errorf("%d problems:\n  %s", len(problems), strings.Join(problems, "\n  "))
	}
	fmt.Printf("%10s%d panel queries show something, %d metrics exist, noticed: %s\n", "",
		len(panels), len(metrics(slices.Concat(panels, alerts))), *noticed)
	return nil
}

func read(file string, parse func([]byte) ([]query, error)) ([]query, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	return parse(text)
}

func list(text string) []string {
	return slices.DeleteFunc(strings.Split(text, ","), func(s string) bool { return s == "" })
}

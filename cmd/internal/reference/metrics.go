package main

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/subak-io/subak"
	"github.com/subak-io/subak/internal/node/dropin"
)

const aboutMetrics = `The admin listener serves these at ` + "`/metrics`" + `, beside the usual ones of Go and the process.
Names that end in ` + "`_total`" + ` are counters. A series appears only where its feature is in use, and some only
after their first event. Labels contain nothing that a client sent, except the ids or names of the
[costliest tenants](usage.md#metrics). [Monitor](../operate/monitor.md#alerts) says which to watch.`

// A prometheus.Desc exposes its name, help and labels only through String, so these patterns parse
// that text.
var (
	descriptor = regexp.MustCompile(`fqName: "(budget_\w+)", help: ("(?:[^"\\]|\\.)*"),.* constLabels: \{(.*)\}, variableLabels: \{(.*)\}\}$`)
	fixedValue = regexp.MustCompile(`="[^"]*"`)
)

func metrics() *page {
	p := newPage("Metrics", "the metrics' help in the code", aboutMetrics)
	all, err := descriptors()
	if err != nil {
		p.errs = append(p.errs, err)
	}
	var rows []string
	for _, d := range all {
		if !strings.Contains(d, `fqName: "budget_`) {
			continue
		}
		m := descriptor.FindStringSubmatch(d)
		if m == nil {
			p.errs = append(p.errs, fmt.Errorf("cannot read %s", d))
			continue
		}
		help, _ := strconv.Unquote(m[2]) // describe reports an empty help text
		labels := strings.Trim(fixedValue.ReplaceAllString(m[3], "")+","+m[4], ",")
		rows = append(rows, fmt.Sprintf("| `%s` | %s | %s |\n", m[1], strings.ReplaceAll(labels, ",", ", "), p.describe("metric "+m[1], help)))
	}
	slices.Sort(rows)
	p.printf("\n| Metric | Labels | Meaning |\n| --- | --- | --- |\n%s", strings.Join(slices.Compact(rows), ""))
	return p
}

// descriptors starts a node on loopback, and returns the metric descriptors of its registry.
func descriptors() (all []string, err error) {
	ctx := context.Background()
	node, err := subak.Open(ctx, subak.Config{
		Cluster: "reference", Single: true, Nodes: []subak.Member{{Name: "one"}},
		Gossip: subak.Gossip{Listen: "127.0.0.1:0"}, Admin: "127.0.0.1:0",
		Budgets: []subak.Budget{{Name: "api", Limit: "1/s"}},
	}, subak.Options{Node: "one"})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, node.Close(ctx)) }()
	registry, ok := node.Metrics().(prometheus.Collector)
	if !ok {
		return nil, errors.New("the node's metrics do not describe themselves")
	}
	found := make(chan *prometheus.Desc)
	go func() {
		registry.Describe(found)
		new(dropin.PeerWatch).Collector().Describe(found) // only subak ratelimit registers this collector
		close(found)
	}()
	for d := range found {
		all = append(all, d.String())
	}
	return all, nil
}

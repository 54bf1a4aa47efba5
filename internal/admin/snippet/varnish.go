package snippet

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
)

// varnishPlan is the template data of Varnish.
type varnishPlan struct {
	cachePlan
	Source  string // the path of the operator's VCL
	Threads int
	Choices []backendChoice
}

// backendChoice is a backend or director. VCL cannot find one by its name, so the snippet lists them all.
type backendChoice struct{ Name, Expression string }

// Misses is the number of fetches that may be open at once.
func (p varnishPlan) Misses() int { return max(p.Threads*2/5, 1) }

// Timeouts names the timeouts that vcl_backend_fetch can set.
func (varnishPlan) Timeouts() []string { return []string{"connect", "first_byte", "between_bytes"} }

func (w *writer) varnish(c cachePlan) (varnishPlan, error) {
	p := varnishPlan{cachePlan: c, Source: cmp.Or(w.From, "/etc/varnish/default.vcl"), Threads: w.Threads}
	if p.Threads <= 0 {
		return p, errors.New("--threads must be Varnish's thread_pools times its thread_pool_max")
	}
	program, err := readVCL(p.Source, filepath.Dir(p.Source), 0)
	if err != nil {
		return p, err
	}
	all := program.declarations()
	var found conflicts
	for _, d := range all {
		if d.kind == "backend" {
			p.Choices = append(p.Choices, backendChoice{d.name, d.name})
		}
	}
	directors := directorsOf(program)
	for _, name := range slices.Sorted(maps.Keys(directors)) {
		if directors[name] != "" {
			p.Choices = append(p.Choices, backendChoice{name, directors[name]})
		}
	}
	found.checkInclude(program, all)
	found.checkReturns(all, "vcl_backend_fetch", "fetch")
	found.checkReturns(all, "vcl_pipe", "pipe")
	for i := range program {
		found.checkToken(program, i, directors)
	}
	return p, found.err()
}

// directorsOf returns the expression that yields each director without choosing a backend. It is "" for a director
// that always chooses at once.
func directorsOf(program vcl) map[string]string {
	directors := map[string]string{}
	for i := range program {
		kind, ok := strings.CutPrefix(program.at(i+3), "directors.")
		if program.at(i) != "new" || !ok {
			continue
		}
		name := program.at(i + 1)
		switch kind {
		case "hash", "shard_param":
			directors[name] = ""
		case "shard":
			directors[name] = name + ".backend(resolve=LAZY)"
		default:
			directors[name] = name + ".backend()"
		}
	}
	return directors
}

// checkInclude wants the snippet above the operator's subroutines, which would otherwise run in both passes.
func (cs *conflicts) checkInclude(program vcl, all []declaration) {
	const line = `include "` + vclFile + `";`
	include := -1
	for i := range program {
		if program.includesSnippet(i) {
			include = i
		}
	}
	first := slices.IndexFunc(all, func(d declaration) bool {
		return d.kind == "sub" && strings.HasPrefix(d.name, "vcl_") && d.name != "vcl_init" && d.name != "vcl_fini"
	})
	isLate := include < 0 || first >= 0 && include > all[first].start
	switch {
	case len(program) == 0:
	case first >= 0 && isLate:
		cs.checkOrder(program, all, all[first].start)
		sub := program[all[first].start]
		cs.replace(sub, line+"\nsub", vclFile+" must be included above this subroutine")
		if include >= 0 {
			cs.replace(program.statement(include), "", vclFile+" must be included further up")
		}
	case include < 0:
		last := program[len(program)-1]
		cs.replace(last, last.text()+"\n"+line, vclFile+" is not included")
	default:
		cs.checkOrder(program, all, include)
	}
}

// checkOrder wants two things above the snippet: the first backend, which is Varnish's default, and the directors,
// which VCL cannot name before they are created.
func (cs *conflicts) checkOrder(program vcl, all []declaration, include int) {
	firstBackend := slices.IndexFunc(all, func(d declaration) bool { return d.kind == "backend" })
	for i, d := range all {
		if d.start > include && (i == firstBackend || len(directorsOf(d.body)) > 0) {
			cs.refuse(program[d.start], fmt.Sprintf("move %s %s above the line that includes %s, and above your other subroutines", d.kind, d.name, vclFile))
		}
	}
}

// checkReturns finds the returns that would end a subroutine before the snippet has turned the request to the node.
func (cs *conflicts) checkReturns(all []declaration, subroutine, action string) {
	for _, body := range calledFrom(all, subroutine, map[string]bool{}) {
		for i := range body {
			if body.has(i, "return", "(", action, ")") {
				cs.replace(body.statement(i), "call subak_"+action+";", "this return would skip the node")
			}
		}
	}
}

func (cs *conflicts) checkToken(p vcl, i int, directors map[string]string) {
	const fetchedFrom, whyNot = "bereq.http.Subak-Origin", "beresp.backend would be the node"
	switch token := p.at(i); {
	case p.has(i, ".", "proxy_header"):
		cs.replace(p.statement(i), "", whyNoProxyProtocol)
	case p.has(i, "beresp.backend", "=="), p.has(i, "beresp.backend", "!="):
		cs.replace(p[i].through(p[min(i+2, len(p)-1)]), fmt.Sprintf(`%s %s "" + %s`, fetchedFrom, p.at(i+1), p.at(i+2)), whyNot)
	case token == "beresp.backend", token == "beresp.backend.name":
		cs.replace(p[i], fetchedFrom, whyNot)
	case strings.HasSuffix(token, ".rollback") && p.at(i+1) == "(" && !strings.HasPrefix(p.at(i+2), "be"):
		// Only the moment after a rollback still has the visitor's Host. A rollback of bereq keeps the snippet's headers.
		cs.replace(p.statement(i), "call subak_rollback;", "this rollback would remove the visitor's address and host, which the node needs")
	case p.has(i, "return", "(", "vcl", "("):
		cs.refuse(p[i], "the misses of a labelled VCL would skip the node; move its lines into this VCL")
	case p.has(i, "set", "req.backend_hint", "="), p.has(i, "set", "bereq.backend", "="):
		object, _, _ := strings.Cut(p.at(i+3), ".")
		if _, known := directors[object]; !known && p.at(i+4) == "(" && !strings.HasSuffix(p.at(i+3), ".resolve") {
			cs.refuse(p[i], "the second pass cannot find a backend that a module creates; declare the origin's addresses as backends")
		}
	}
}

package scaffold

import (
	"fmt"
	"strings"
)

const limitJob = "limit"

const budgetWithClasses = `budgets:
  - name: api
    limit: {{.limit}}
    classes:   # highest priority first{{.classList}}
`

const classRules = `
    rules:     # your proxy sets this header; a rule can also match a path{{.classRules}}
    default: {class: {{.lastClass}}}`

const envoyClassRules = `
        rules:   # an earlier filter sets this header; a rule can also match a path{{.envoyClassRules}}`

// limit returns the default job, whose classes and limit for each key are optional.
func limit() Job {
	file := parts{
		limits: "{{if .classList}}" + budgetWithClasses + "{{else}}" + budget("") + "{{end}}" +
			"{{if .perKey}}" + limitPerKey + "{{end}}",
		listener: listener + "{{if .classList}}" + classRules + "{{end}}",
		envoy:    envoyFrontend + "{{if .classList}}" + envoyClassRules + "{{end}}",
	}
	job := proxy(limitJob, "one limit in front of a service, optionally with classes and a limit for each API key", file, Limit, Classes, ClassHeader, Each, KeyHeader)
	job.command = "curl -i {{if .classList}}-H {{.classSample}} {{end}}{{if .perKey}}-H {{.sample}} {{end}}{{.url}}"
	return job
}

// class is one entry of --classes.
type class struct{ name, reserve string }

// readClasses parses --classes. If no class has a percentage, they get equal parts. Loading the
// generated file validates the names and the sum.
func readClasses(text string) (classes []class, err error) {
	const fix = "write two or more, highest priority first, such as paid=70%,free=30% or paid,free"
	entries := splitList(text)
	if len(entries) < 2 {
		return nil, &AnswerError{Classes, quote(text) + " does not name two classes", fix}
	}
	for i, entry := range entries {
		name, reserve, given := strings.Cut(entry, "=")
		if given != strings.Contains(text, "=") {
			return nil, &AnswerError{Classes, name + " has no percentage, unlike another class", fix}
		}
		if !given {
			reserve = fmt.Sprint((100 + len(entries) - 1 - i) / len(entries))
		}
		classes = append(classes, class{name, strings.TrimSuffix(reserve, "%") + "%"})
	}
	return classes, nil
}

// addClasses adds the template values for the optional parts of the default job.
func (p *plan) addClasses(v values) {
	v["perKey"], v["classList"] = "", ""
	v["lastClass"] = "default"
	if p.answers.wants(Each) {
		v["perKey"] = "yes"
	}
	if len(p.classes) == 0 {
		return
	}
	for _, c := range p.classes {
		v["classList"] += fmt.Sprintf("\n      - {name: %s, reserve: %s}", scalar(c.name), scalar(c.reserve))
	}
	last := len(p.classes) - 1
	for _, c := range p.classes[:last] {
		v["classRules"] += fmt.Sprintf("\n      - {match: {header: {%s: %s}}, class: %[2]s}", v[ClassHeader], scalar(c.name))
		v["envoyClassRules"] += fmt.Sprintf("\n          - {match: {%s: %s}, class: %[2]s}", p.descriptorKey(ClassHeader), scalar(c.name))
	}
	v["lastClass"] = scalar(p.classes[last].name)
	v["classSample"] = singleQuote(p.answers.get(ClassHeader) + ": " + p.classes[0].name)
}

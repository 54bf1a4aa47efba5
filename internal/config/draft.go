package config

import "github.com/subak-io/subak/internal/base/yamlfile"

// Draft is what a file says before its references are resolved and its values are validated. The
// Helm chart's Jobs use it, because they may run before the variables and files of a node exist.
type Draft struct {
	Nodes NodeList
	// Retyped lists the texts that Helm may have changed. See [yamlfile.Report.Retyped].
	Retyped Faults

	references *yamlfile.References
}

// ReadDraft decodes the content of a file, and ignores its errors. name is the file's path.
func ReadDraft(name string, data []byte) Draft {
	c, r := Default(), newReport(name)
	r.Sources = yamlfile.Sources{Locate: locate, Needed: func(string) bool { return false }}
	r.Decode(name, data, c)
	return Draft{Nodes: c.Nodes, Retyped: r.Retyped(), references: r.References()}
}

// Sources returns what a field refers to, as env:NAME or file:PATH.
func (d Draft) Sources(field string) []string { return d.references.Sources(field) }

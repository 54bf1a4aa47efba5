package migrate

import (
	"slices"
	"strings"
)

// AmendedSetting returns an entry of an epoch's Notes.Amended in the form "SUBJECT: PART". v0.6.0 and
// v0.7.0 name each node and each field of a limit instead. An entry in the current form is returned as it is.
func AmendedSetting(stored string) string {
	subject, name, _ := strings.Cut(stored, ": ")
	switch {
	case strings.HasPrefix(subject, "node "):
		return "node list: settings"
	case name == "limit", name == "allowances", name == "reserves":
		return stored
	case strings.HasSuffix(name, ": reservation"):
		return subject + ": reserves"
	}
	return subject + ": settings"
}

// Declaration is a source's version of one limit. It has the fields of epoch.Declaration.
type Declaration struct {
	Version uint64
	Values  []uint32
	Classes []string
	Unowned bool

	StoredVersion uint64
}

// ProgramLimit is what is known of a limit of the cluster when a program first records its declarations.
type ProgramLimit struct {
	Subject string
	// InCluster is the limit as it is in force, but with the values from before any `subak limit`.
	InCluster Declaration
	// InCode is nil if the program's present code lacks the limit.
	InCode *Declaration
}

// ProgramDeclaration returns what a program has declared of a limit, given an epoch's Notes.Deployed. v0.7.0
// knows only one program, and records nothing else about it.
//
// declared is false for a limit that the code lacks and that has changed since, because an operator has then
// declared it.
func ProgramDeclaration(deployed map[string]uint64, l ProgramLimit) (d Declaration, declared bool) {
	version, recorded := deployed[l.Subject]
	if !recorded || l.InCode == nil && version != l.InCluster.Version {
		return d, false
	}
	d = Declaration{Version: version, Values: l.InCluster.Values}
	if l.InCode != nil && (version == l.InCode.Version || version == l.InCode.StoredVersion) {
		d.Values = l.InCode.Values
	}
	d.Classes = slices.DeleteFunc(slices.Clone(l.InCluster.Classes), func(class string) bool {
		_, ok := deployed[l.Subject+"/"+class]
		return !ok
	})
	return d, true
}

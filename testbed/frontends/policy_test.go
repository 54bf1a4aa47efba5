//go:build linux && frontends

package frontends

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
)

// The names in the files of subak init.
const (
	budgetName   = "api"
	keyLimitName = "per-key"
	classHeader  = "X-Class"
	tenantHeader = "X-Tenant"
	keyHeader    = "X-Api-Key"
)

// policy says what a cluster limits.
type policy struct {
	limit   int    // requests/s, with the default burst of one second
	classes string // as for subak init --classes
	fair    bool
	each    int    // requests of one key in a period, or 0 for no key limit
	per     string // that period, if it is not an hour
	ban     string
	strict  bool
	shadow  bool
	// domains, if not empty, is the file of the job edge. limit is then the cap of the domain that is flooded.
	domains string
}

func (p policy) initFlags() []string {
	if p.domains != "" {
		return []string{"--job", "edge"}
	}
	flags := []string{"--limit", fmt.Sprint(p.limit, "/s")}
	if p.classes != "" {
		flags = append(flags, "--classes", p.classes, "--class-header", classHeader)
	}
	if p.fair {
		flags = append(flags, "--job", "fair", "--header", tenantHeader)
	}
	if p.each > 0 {
		flags = append(flags, "--each", fmt.Sprint(p.each, "/", cmp.Or(p.per, "hour")))
	}
	return flags
}

// complete adds to the file of subak init the settings for which init has no flag.
func (p policy) complete(t *testing.T, file string) string {
	if p.strict {
		file = replaceOnce(t, file, "- name: "+keyLimitName+"\n", "- name: "+keyLimitName+"\n    strict: true\n")
	}
	if p.ban != "" {
		file = replaceOnce(t, file, "- name: "+keyLimitName+"\n", "- name: "+keyLimitName+"\n    ban: "+p.ban+"\n")
	}
	if p.shadow {
		file = replaceOnce(t, file, "{name: "+budgetName+",", "{name: "+budgetName+", shadow: true,")
	}
	return file
}

func replaceOnce(t *testing.T, text, old, with string) string {
	t.Helper()
	if n := strings.Count(text, old); n != 1 {
		t.Fatalf("got %q %d times, want once:\n%s", old, n, text)
	}
	return strings.Replace(text, old, with, 1)
}

// flood returns the requests/s of a flood.
func (p policy) flood() int { return p.limit * 3 / 2 }

// anyone returns a caller that the policy accepts: of the first class, and with a key of its own.
func (p policy) anyone() caller {
	class, _, _ := strings.Cut(p.classes, "=")
	return caller{class: class}
}

package usage

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"
	"unicode"

	"github.com/subak-io/subak/internal/model/epoch"
)

// recordFormat identifies a record file, the authoritative copy of a month's totals. The first line
// has this string and the SHA-256 of the rest, which is JSON.
const recordFormat = "subak usage 1"

type record struct {
	packed
	Export string `json:"export"` // digest of the CSV that was written together with this record
	// Process identifies the process that wrote the record. If it is set, the cluster's replicated
	// usage includes all counts in the record.
	Process uint64 `json:"process,omitempty"`
}

// packed is the JSON form of Totals, for files and handovers.
type packed struct {
	Month   string        `json:"month"`
	Classes []packedClass `json:"classes"`
}

type packedClass struct {
	Budget   string          `json:"budget"`
	Class    string          `json:"class"`
	Accounts []packedAccount `json:"accounts"`
}

type packedAccount struct {
	ID     epoch.TenantID `json:"id"`
	Name   string         `json:"name,omitempty"` // percent-encoded as in the CSV, since a name may not be valid UTF-8
	Counts [4]int64       `json:"n"`              // in the order of the CSV columns
}

func digest(data []byte) string { return fmt.Sprintf("%x", sha256.Sum256(data)) }

func (r record) encode() []byte {
	body := mustMarshal(r)
	return append(fmt.Appendf(nil, "%s %s\n", recordFormat, digest(body)), body...)
}

func decodeRecord(data []byte) (r record, err error) {
	first, body, _ := bytes.Cut(data, []byte("\n"))
	if string(first) != recordFormat+" "+digest(body) {
		return r, errors.New("it is torn, was changed by hand, or is of a later version")
	}
	return r, json.Unmarshal(body, &r)
}

func mustMarshal(v any) []byte {
	data, err := json.Marshal(v)
	if err != nil {
		panic(err) // cannot happen: the values contain only strings and integers
	}
	return data
}

func (b *Totals) pack() packed {
	p := packed{Month: b.Month}
	for _, c := range b.classes() {
		class := packedClass{Budget: c.Budget, Class: c.Name}
		for _, id := range append(b.Classes[c].Heaviest(), Other) {
			a := b.Classes[c][id]
			class.Accounts = append(class.Accounts, packedAccount{id, Field(a.Name), [4]int64{a.Requests, a.Used, a.Refusals, a.Refused}})
		}
		p.Classes = append(p.Classes, class)
	}
	return p
}

// unpack converts p to Totals. It validates p, because the month becomes a file name, and the class
// names are written to a CSV.
func (p packed) unpack() (*Totals, error) {
	if _, err := time.Parse(monthLayout, p.Month); err != nil {
		return nil, fmt.Errorf("%q is no month", p.Month)
	}
	b := unbounded(p.Month)
	for _, c := range p.Classes {
		if !isPlainName(c.Budget) || !isPlainName(c.Class) {
			return nil, fmt.Errorf("%q of %q is no class", c.Class, c.Budget)
		}
		for _, a := range c.Accounts {
			name, _ := url.PathUnescape(a.Name) // an invalid name is dropped; the ID identifies the tenant
			b.Add(Class{c.Budget, c.Class}, a.ID, Account{name, a.Counts[0], a.Counts[1], a.Counts[2], a.Counts[3]})
		}
	}
	return b, nil
}

// unbounded returns empty totals without a limit on the number of tenants, for decoding into.
func unbounded(month string) *Totals { return New(month, 1<<30, true) }

// isPlainName reports whether a budget or class name can be written to a CSV without quoting.
func isPlainName(name string) bool {
	return name != "" && !strings.ContainsFunc(name, func(r rune) bool { return r == ',' || r == '"' || r == ' ' || !unicode.IsPrint(r) })
}

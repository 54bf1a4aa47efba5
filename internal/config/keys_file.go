package config

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/subak-io/subak/internal/base/yamlfile"
	"github.com/subak-io/subak/internal/keylimit/keyfile"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// KeysFile is the keys_file of a key limit.
type KeysFile struct {
	Path  string
	Limit policy.Limit
}

// KeysFiles returns the files of the key limits that have one.
func (c *Config) KeysFiles() (files []KeysFile) {
	if !slices.ContainsFunc(c.KeyLimits, func(l KeyLimit) bool { return l.KeysFile != "" }) {
		return nil
	}
	for _, p := range c.KeyPolicy() {
		if l := c.keyLimit(p.Name); l.KeysFile != "" {
			files = append(files, KeysFile{l.KeysFile, p})
		}
	}
	return files
}

func (c *Config) keyLimit(name string) *KeyLimit {
	return &c.KeyLimits[slices.IndexFunc(c.KeyLimits, func(l KeyLimit) bool { return l.Name == name })]
}

// Read reads the file. Validation does not call it, because a large file takes about a second, and a
// file that is being replaced must not block other changes of the configuration.
//
// The keys of bad lines keep what they have in previous. If that is nil, a bad line is an error, because its key
// would silently get the default.
func (f *KeysFile) Read(previous *keyfile.List) (*keyfile.List, error) {
	list, err := f.readAll(previous)
	if err == nil && previous == nil && list.Skipped > 0 {
		return nil, errors.New(badLines(list)[0])
	}
	return list, err
}

// badLines explains the first few bad lines. The first text also counts them all.
func badLines(list *keyfile.List) []string {
	lines := slices.Clone(list.Problems())
	if list.Skipped > 1 {
		lines[0] = fmt.Sprintf("%s lines are bad; %s", humanize.Comma(int64(list.Skipped)), lines[0])
	}
	return lines
}

func (f *KeysFile) readAll(previous *keyfile.List) (*keyfile.List, error) {
	if info, err := os.Stat(f.Path); err == nil && !info.Mode().IsRegular() { // opening a pipe would block
		return nil, errors.New("it is not a regular file; fix: name a file with a line for each key")
	}
	file, err := os.Open(f.Path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return keyfile.Read(file, &f.Limit, f.ParseAmounts, previous)
}

// ParseAmounts implements [keyfile.ParseAmounts].
func (f *KeysFile) ParseAmounts(texts []string) (policy.Allowed, error) {
	for _, text := range texts {
		// Many locales make a spreadsheet save a thousand as 1.000.
		if small, large, two := yamlfile.TwoReadings(text); two {
			return policy.Allowed{}, yamlfile.Wrong(fmt.Sprintf("%q may mean %s or %s", text, small, large), "write the one that you mean")
		}
	}
	parsed, err := ParseNewAmounts(&f.Limit, texts...)
	return parsed.Allowed, err
}

// CheckKeysFiles reads the file of every key limit as a node would, and adds the numbers of keys to the
// summary. A missing file is only a warning, so that a configuration can be checked on any machine.
func (c *Config) CheckKeysFiles(s *Summary) (warnings []string, faults Faults) {
	for _, f := range c.KeysFiles() {
		list, err := f.readAll(nil)
		if errors.Is(err, fs.ErrNotExist) {
			warnings = append(warnings, fmt.Sprintf("key limit %s: %s is not there yet; a node needs it to run", f.Limit.Name, f.Path))
			continue
		} else if err != nil {
			faults = append(faults, f.fault(err))
			continue
		}
		for _, problem := range badLines(list) {
			faults = append(faults, f.fault(errors.New(problem)))
		}
		for _, note := range list.Notes {
			warnings = append(warnings, f.Path+": "+note)
		}
		l := &s.KeyLimits[slices.IndexFunc(s.KeyLimits, func(l KeyLimitSummary) bool { return l.Name == f.Limit.Name })]
		l.Details = append(l.Details, "keys in the file: "+humanize.Comma(int64(list.Len())))
	}
	return warnings, faults
}

func (f *KeysFile) fault(err error) Fault {
	what, fix, _ := strings.Cut(err.Error(), "; fix: ")
	if _, ok := errors.AsType[*fs.PathError](err); ok {
		what, fix = unreadable(err, "create the file, and let this user read it")
	}
	return yamlfile.Origin{File: f.Path}.Fault("keys_file", what, cmp.Or(fix, "correct the file"))
}

// keysFileWords describes the role of a limit's file.
func (l *KeyLimit) keysFileWords(p *policy.Limit) []string {
	switch {
	case l.KeysFile == "" && p.PerHost():
		return []string{"a host that keys does not list has a count of its own, even an invented one"}
	case l.KeysFile == "":
		return nil
	case p.PerHost():
		return []string{fmt.Sprintf("hosts in %s have their own amounts; all unlisted hosts share one count (%s)", l.KeysFile, defaultWords(p))}
	}
	return []string{"keys in " + l.KeysFile + " have their own amounts"}
}

// withFileAmounts returns the limit with a plan that stands for the amounts in its file. Settings such
// as classes need an amount, which only the file has if the default is blocked.
func (l *KeyLimit) withFileAmounts(p policy.Limit) policy.Limit {
	if l.KeysFile != "" && periodsOf(&p) == 0 {
		p.Plans = map[string]policy.Allowed{"": {Amounts: []policy.Amount{{Units: 1, Period: time.Second}}}}
	}
	return p
}

// keysFile refuses a file of hosts whose limit does not treat its keys as hosts.
func (d *linter) keysFile(path string, l *KeyLimit, p *policy.Limit) {
	if l.KeysFile != "" && slices.Equal(p.Per, []policy.Source{{From: policy.Header, Name: "Host"}}) {
		d.faultf(path+".per", "with header: Host, keys_file has no wildcards or international names, and each invented host gets a count; fix: write {host: true}")
	}
}

package keylimit

import (
	"bytes"
	"slices"
	"sync"

	"github.com/subak-io/subak/internal/keylimit/keyfile"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// This file connects a limit to its file of keys, and finds the key under which a host is counted.

// useFiles gives the entry the first of the files that fits its limit.
func (e *Entry) useFiles(files []*keyfile.List) {
	if i := slices.IndexFunc(files, func(f *keyfile.List) bool { return f.Fits(&e.Limit) }); i >= 0 {
		e.File = files[i]
		// Only operators look keys up by hash, so most nodes never build this index.
		e.fileByID = sync.OnceValue(func() func(uint64) []byte { return e.File.ByHash(e.hash) })
	}
	if e.Resolves = e.File != nil || e.PerHost(); e.Resolves {
		e.public, e.unlisted = !e.KeyIsSecret(), []byte(policy.Unlisted)
	}
}

// Resolve returns the key under which a request is counted, and that key's text. public reports
// that the text is no secret, and that an operator chose it rather than a client. Resolve may
// overwrite text, and the caller must not change the result. It allocates no more than Hash.
//
// The key differs from Hash(text) only for a limit per host. That counts a host under the most
// specific name that has amounts of its own, from an override, the keys setting or the file: the
// host itself, or a wildcard above it. A name that the file makes an alias stands for its target.
// If there is none, and the limit has a file, www.NAME is counted like NAME, and any other host
// under [policy.Unlisted].
func (e *Entry) Resolve(text []byte) (key Key, name []byte, public bool) {
	if !e.PerHost() {
		key = e.Hash(text)
		return key, text, e.public && key.listed != nil
	}
	if key, name = e.lineOf(text); name != nil {
		return key, name, true
	}
	for dot := firstWildcardDot(text); dot < len(text); dot++ {
		if text[dot] != '.' {
			continue
		}
		// Form the wildcard in place, over the last byte of the label before it.
		wildcard, saved := text[dot-1:], text[dot-1]
		wildcard[0] = '*'
		if shared, name := e.lineOf(wildcard); name != nil {
			return shared, name, true
		}
		wildcard[0] = saved
	}
	if e.File == nil {
		return key, text, false
	}
	if registered, ok := bytes.CutPrefix(text, []byte("www.")); ok {
		if key, name = e.lineOf(registered); name != nil {
			return key, name, true
		}
	}
	return e.Hash(e.unlisted), e.unlisted, true
}

// lineOf returns the key and the name whose amounts apply to a host or a wildcard: its own, or those of
// its target. If there are none, it returns the key of text, and nil.
func (e *Entry) lineOf(text []byte) (key Key, name []byte) {
	if key = e.Hash(text); e.hasOwnAmounts(key) {
		return key, text
	}
	if target := e.File.TargetOf(text); target != nil {
		return e.Hash(target), target
	}
	return key, nil
}

// firstWildcardDot returns the index, at least 1, from which the rest of a host is short enough for a
// wildcard.
func firstWildcardDot(host []byte) int {
	at := len(host)
	for n := 0; n < policy.MaxWildcardLabels && at > 1; n++ {
		at = bytes.LastIndexByte(host[:at], '.')
	}
	return max(1, at)
}

func (e *Entry) hasOwnAmounts(key Key) bool {
	if key.listed != nil {
		return true
	}
	allowed, _ := e.AllowedFor(key, "")
	return allowed != &e.Default
}

// NameOf returns the text of the key with a hash, if the file or the keys setting lists that key and
// it is no secret. Otherwise it returns "". The first call indexes the file.
func (e *Entry) NameOf(id uint64) string {
	if !e.public {
		return ""
	}
	if e.File != nil {
		if text := e.fileByID()(id); text != nil {
			return string(text)
		}
	}
	if e.PerHost() && id == e.hash(e.unlisted) {
		return policy.Unlisted
	}
	if e.keys[id] != nil {
		for text := range e.Keys {
			if e.hash([]byte(text)) == id {
				return text
			}
		}
	}
	return ""
}

// All is like [policy.Limit.All], and adds amounts with each combination of periods in the file.
func (e *Entry) All() []policy.Allowed { return append(e.Limit.All(), e.File.Samples()...) }

// HasMonthlyAmount is like the function [HasMonthlyAmount], but includes the file.
func (e *Entry) HasMonthlyAmount() bool {
	return HasMonthlyAmount(e.Limit) || slices.ContainsFunc(e.File.Samples(), CountsMonths)
}

package teams

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
)

const secret = "Zq7-planted-key-0123456789"

func TestKeysAreReadAsPeopleWriteThem(t *testing.T) {
	l, err := Parse(fmt.Sprintf("# teams\n\n  search\t%s  # Ann's\nsearch sh0rt\nsearch sh0rt\nbüro\u00a0SHA256:%X", secret, sha256.Sum256([]byte("a+b/c="))))
	if err != nil {
		t.Fatal(err)
	}
	for key, want := range map[string]Member{secret: {"search", "search#1"}, "sh0rt": {"search", "search#2"}, "a+b/c=": {"büro", "büro#1"}, "": {}, secret[1:]: {}, "SH0RT": {}} {
		if got, _ := l.Find(key); got != want {
			t.Errorf("%q: got %v, want %v", key, got, want)
		}
	}
	if teams, keys := l.Count(); teams != 2 || keys != 3 || len(l.Weak) != 1 || l.Weak[0] != 4 {
		t.Errorf("%d teams, %d keys, weak %v", teams, keys, l.Weak)
	}
}

func TestAnErrorNamesItsLineWithoutQuotingIt(t *testing.T) {
	for line, want := range map[string]string{
		secret:                        "only one word",
		"search=" + secret:            "only one word",
		"search: " + secret:           "has a name that",
		"my team " + secret:           "more than two words",
		secret + " search":            "key first",
		`search "` + secret + `"`:     "quotes",
		"search " + secret + "\u200b": "ASCII",
		"search sha256:" + secret:     "64 hexadecimal",
		"search t4ken":                "key of line 1",
		"search API_KEY=" + secret:    "NAME=",
		"search " + secret + "#Ann":   "a note",
		"search TBD":                  "placeholder",
		"b\xfcro " + secret:           "UTF-8",
	} {
		l, _ := Parse("first t4ken\n" + line)
		all := strings.Join(l.Problems("teams.txt"), "\n")
		if !regexp.MustCompile(`teams.txt:2: .*`+want).MatchString(all) || strings.Contains(all, secret) {
			t.Errorf("%q: got %v, want %q", line, all, want)
		}
	}
}

func TestOnlyAMalformedFileWithoutAnyKeyIsAnError(t *testing.T) {
	for text, want := range map[string]bool{secret: true, "ads TBD": false, "": false, "oops\nsearch " + secret: false} {
		if l, err := Parse(text); l == nil || (err != nil) != want {
			t.Errorf("%q: got %v", text, err)
		}
	}
}

func TestAKeyIsTakenFromWhereverAnSDKPutsIt(t *testing.T) {
	var keys Keys
	l, _ := Parse("a key+a\nb key-b\n")
	keys.Set(l)
	for _, tc := range []struct {
		target, header, team, rest string
		err                        error
	}{
		{"/x", "Authorization: bearer  key+a", "a", "/x", nil},
		{"/x", "X-Api-Key: key+a|Authorization: Bearer other", "a", "/x", nil},
		{"/x?key=mine", "X-Goog-Api-Key: key-b", "b", "/x?key=mine", nil},
		{"/x", "Api-Key: key-b", "b", "/x", nil},
		{"/x?alt=sse&key=key%2Ba&monkey=1", "", "a", "/x?alt=sse&monkey=1", nil},
		{"/x?key=key+a", "", "a", "/x", nil},
		{"/x?key=key-b", "Api-Key: key+a", "", "/x", ErrTwoTeams},
		{"/x", "Authorization: Bearer key", "", "/x", ErrUnknownKey},
		{"/x?key=1&key=2&key=3&key=4", "Api-Key: key+a", "", "/x?key=1&key=2&key=3&key=4", ErrUnknownKey},
		{"/x", "X-Api-Key: ", "", "/x", ErrNoKey},
	} {
		r := httptest.NewRequest("POST", tc.target, nil)
		for line := range strings.SplitSeq(tc.header, "|") {
			if name, value, ok := strings.Cut(line, ": "); ok {
				r.Header.Add(name, value)
			}
		}
		m, err := keys.Take(r)
		if m.Team != tc.team || !errors.Is(err, tc.err) || len(r.Header) > 0 || r.RequestURI != tc.rest || r.URL.RequestURI() != tc.rest {
			t.Errorf("%+v: got %v, %v, and there remain %s %v", tc, m, err, r.RequestURI, r.Header)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add("search key # comment\nb sha256:00\n")
	f.Fuzz(func(t *testing.T, text string) {
		l, _ := Parse(text)
		for _, m := range l.Ignored {
			lines := strings.SplitAfter(text, "\n")
			lines[m.Line-1] = "\n"
			text = strings.Join(lines, "")
		}
		for line := range strings.Lines(text) {
			if words := wordsOf(line); len(words) > 0 && !isDigest(words[1]) {
				if m, _ := l.Find(words[1]); m.Team != words[0] {
					t.Errorf("%q belongs to %q", line, m.Team)
				}
			}
		}
	})
}

package teams

import (
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
)

// Why a request is not let in. The texts are for its client.
var (
	ErrNoKey      = errors.New("this gateway needs your team's key, as Authorization: Bearer KEY or as x-api-key: KEY")
	ErrUnknownKey = errors.New("this gateway does not know the key, or it was revoked; send your team's key, not the provider's")
	ErrTwoTeams   = errors.New("the request has the keys of two teams; send one")
	ErrKeyInPath  = errors.New("the request has a team's key in its path or host; send the key only as Authorization: Bearer KEY or as x-api-key: KEY")
)

// Parameter is where Gemini's clients may put their key in a URL.
const Parameter = "key"

// triesMax bounds the work for one request, and the guesses that it can make.
const triesMax = 4

// headers are where the SDKs of OpenAI, Anthropic, Google and Azure put their key.
func headers() [4]string {
	return [...]string{"Authorization", "X-Api-Key", "X-Goog-Api-Key", "Api-Key"}
}

// IsKeyHeader reports whether a header, in any letter case, is one that carries keys.
func IsKeyHeader(name string) bool {
	all := headers()
	return slices.Contains(all[:], http.CanonicalHeaderKey(name))
}

// Keys is the list in force. The zero value lets nobody in.
type Keys struct{ list atomic.Pointer[List] }

// Set puts a list in force.
func (k *Keys) Set(l *List) { k.list.Store(l) }

// Digest is the [List.Digest] of the list in force, or 0.
func (k *Keys) Digest() uint64 {
	if l := k.list.Load(); l != nil {
		return l.Digest()
	}
	return 0
}

// Take removes the keys from a request, known or not, and returns their owner. One known key is
// enough: some SDKs add a second header from their environment. It also removes the copies of
// known keys from all other headers and parameters.
func (k *Keys) Take(r *http.Request) (Member, error) {
	s := keySearch{list: k.list.Load()}
	for i, name := range headers() {
		for _, value := range r.Header[name] {
			if scheme, rest, _ := strings.Cut(value, " "); i == 0 && strings.EqualFold(scheme, "Bearer") {
				value = rest
			}
			s.try(strings.TrimSpace(value))
		}
		delete(r.Header, name)
	}
	if strings.Contains(r.URL.RawQuery, Parameter+"=") {
		s.takeFromQuery(r)
	}
	switch {
	case s.removeCopies(r):
		return Member{}, ErrKeyInPath
	case s.twoTeams:
		return Member{}, ErrTwoTeams
	case s.tries == 0:
		return Member{}, ErrNoKey
	case s.found.Team == "" || s.tries > triesMax:
		return Member{}, ErrUnknownKey
	}
	return s.found, nil
}

// keySearch is what the keys of one request have shown.
type keySearch struct {
	list     *List
	tries    int
	found    Member
	key      string // of found
	twoTeams bool
}

func (s *keySearch) try(key string) (known bool) {
	if key == "" {
		return false
	}
	if s.tries++; s.tries > triesMax || s.list == nil {
		return false
	}
	m, known := s.list.Find(key)
	if known {
		s.twoTeams, s.found = s.twoTeams || s.found.Team != "" && s.found.Team != m.Team, m
		s.key = key
	}
	return known
}

// takeFromQuery removes only the keys of teams: to other APIs, the parameter means something else.
func (s *keySearch) takeFromQuery(r *http.Request) {
	pairs := slices.DeleteFunc(strings.Split(r.URL.RawQuery, "&"), func(pair string) bool {
		text, is := strings.CutPrefix(pair, Parameter+"=")
		key, err := url.PathUnescape(text) // a + stays: no key has a space, and people paste keys as they are
		return is && err == nil && s.try(key)
	})
	setQuery(r, strings.Join(pairs, "&"))
}

// IsCredential reports whether a header of this name usually holds a secret.
func IsCredential(name string) bool {
	name = strings.ToLower(name)
	return slices.ContainsFunc([]string{"auth", "key", "token", "secret", "cookie", "passw", "signature", "credential"},
		func(word string) bool { return strings.Contains(name, word) })
}

package teams

import (
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/subak-io/subak/internal/base/credential"
)

// Authentication errors. Their texts are sent to the client.
var (
	ErrNoKey      = errors.New("this gateway needs your team's key, as Authorization: Bearer KEY or as x-api-key: KEY")
	ErrUnknownKey = errors.New("this gateway does not know the key, or it was revoked; send your team's key, not the provider's")
	ErrTwoTeams   = errors.New("the request has the keys of two teams; send one")
	ErrKeyInPath  = errors.New("the request has a team's key in its path or host; send the key only as Authorization: Bearer KEY or as x-api-key: KEY")
)

// Parameter is the query parameter in which Gemini clients may send their key.
const Parameter = "key"

// triesMax limits the keys checked per request, which bounds both the work and an attacker's
// guesses.
const triesMax = 4

// Keys holds a listener's current key list. The zero value rejects every request.
type Keys struct{ list atomic.Pointer[List] }

// Set replaces the current list.
func (k *Keys) Set(l *List) { k.list.Store(l) }

// Digest returns the [List.Digest] of the current list, or 0.
func (k *Keys) Digest() uint64 {
	if l := k.list.Load(); l != nil {
		return l.Digest()
	}
	return 0
}

// Take authenticates a request, and returns the owner of its key. It removes all key headers, valid
// or not, and any copies of known keys in other headers and query parameters. One valid key is
// sufficient, because some SDKs add a second key header from their environment.
func (k *Keys) Take(r *http.Request) (Member, error) {
	s := keySearch{list: k.list.Load()}
	for i, name := range credential.KeyHeaders() {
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

// keySearch holds the state of the search for keys in one request.
type keySearch struct {
	list     *List
	tries    int
	found    Member
	key      string // the key by which the member in found was identified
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

// takeFromQuery removes the key parameter only if its value is a team's key, because other APIs use
// that parameter name for other purposes.
func (s *keySearch) takeFromQuery(r *http.Request) {
	pairs := slices.DeleteFunc(strings.Split(r.URL.RawQuery, "&"), func(pair string) bool {
		text, is := strings.CutPrefix(pair, Parameter+"=")
		key, err := url.PathUnescape(text) // leave + undecoded: keys contain no spaces, and people paste keys unescaped
		return is && err == nil && s.try(key)
	})
	setQuery(r, strings.Join(pairs, "&"))
}

package api

import (
	"context"
	"net/url"
	"strconv"
	"time"

	"github.com/subak-io/subak/internal/keylimit/policy"
)

// The routes of key limits. All begin with KeysPath.
const (
	KeysPath        = "/v1/keys/"
	OverridesPath   = KeysPath + "overrides"
	RefusedKeysPath = KeysPath + "refused"
)

// The sizes of lists.
const (
	OverridesPage      = 1000
	RefusedKeysDefault = 10
	RefusedKeysMax     = 30
)

// KeyAction is what a [KeyRequest] asks for.
type KeyAction string

// The actions. All are a POST, so that the key is in no URL.
const (
	KeyShow  KeyAction = "show"
	KeySet   KeyAction = "set"
	KeyBlock KeyAction = "block"
	KeyUnset KeyAction = "unset"
	KeyReset KeyAction = "reset"
)

// Path returns the action's route.
func (a KeyAction) Path() string { return KeysPath + string(a) }

// KeyRequest names one key of one limit, by Key or by Fingerprint.
type KeyRequest struct {
	// Name is that of an entry of key_limits, or of a limit or a domain of ratelimit.
	Name string `json:"name"`
	// Key is the key's text. Several parts are joined by commas.
	Key string `json:"key,omitempty"`
	// Fingerprint is a fingerprint, or the key_id of the access log.
	Fingerprint string `json:"fingerprint,omitempty"`
	// Plan is the plan that the key's requests name. It chooses what the answer shows, and what Keep keeps.
	Plan string `json:"plan,omitempty"`
	// Limit is for set: amounts such as 5000/hour, or unlimited, or blocked.
	Limit []string `json:"limit,omitempty"`
	// Keep is for set: the key keeps its amounts for the periods that Limit does not name.
	Keep bool `json:"keep,omitempty"`
	// Seconds is for set and block: how long that holds. 0 means until unset.
	Seconds int64 `json:"seconds,omitempty"`
	// Note is for set, block and reset. Whoever may read sees it.
	Note string `json:"note,omitempty"`
}

// Key is the standing of one key.
type Key struct {
	Name        string `json:"name"` // of the limit
	Fingerprint string `json:"fingerprint"`
	ID          string `json:"key_id"`            // the same hash, as the access log writes it
	Address     string `json:"address,omitempty"` // the key, if it is known to be no secret
	Limit       string `json:"limit"`             // the amounts, or unlimited, or blocked
	Source      string `json:"source"`            // of the limit: override, keys, plan or default
	// Plans lists the plans that would change the limit, if no known one was named.
	Plans     []string    `json:"plans,omitempty"`
	Shadow    bool        `json:"shadow,omitempty"`
	Amounts   []KeyAmount `json:"amounts"`
	Overrides []Override  `json:"overrides,omitempty"`
	// Unused says that the key has no count, and that this node has not refused it lately.
	Unused bool `json:"unused,omitempty"`
	// Unreached is how many members this node does not reach. What they count may be missing.
	Unreached int `json:"unreached,omitempty"`
}

// KeyAmount is what is left of one of a key's amounts.
type KeyAmount struct {
	Amount string `json:"amount"`
	Units  int64  `json:"units"` // its number
	// Unit is that of the limit, and empty for requests. With USD, the numbers are microdollars.
	Unit string `json:"unit,omitempty"`
	Kind string `json:"kind"` // window, sliding or bucket
	Most int64  `json:"most"` // what can be left: the amount, or a bucket's burst
	// Left is -1 if the node that counts the key did not answer. It lacks what other nodes hold of
	// a busy key.
	Left int64 `json:"left"`
	// Unknown says why Left is -1, if that has another cause.
	Unknown string `json:"unknown,omitempty"`
	// RenewsSeconds is the time until the window ends, or else until all is left again. It is 0 if
	// nothing is used.
	RenewsSeconds float64 `json:"renews_seconds"`
	// RetrySeconds is the time until a request passes, if nothing is left.
	RetrySeconds float64 `json:"retry_seconds,omitempty"`
}

// KeyChange says what a change did, and how far it has come.
type KeyChange struct {
	Key Key `json:"key"`
	// Changed is false if unset found no override.
	Changed bool `json:"changed"`
	// Replaced is the limit of an earlier override that set or block has ended. It does not come back.
	Replaced string `json:"replaced,omitempty"`
	// Dropped are the amounts that set has ended, because it named no amount for their periods.
	Dropped []string `json:"dropped,omitempty"`
	// Nodes is how many nodes have it in force. Missing are the others; they get it when they can be reached.
	Nodes   int      `json:"nodes"`
	Missing []string `json:"missing,omitempty"`
	// Ignoring are the nodes of an older release, which do not apply an override to a limit of ratelimit.
	Ignoring []string `json:"ignoring,omitempty"`
	// Saved says that it is on the disk of the node that answers.
	Saved bool `json:"saved"`
}

// Override is a key's own limit, or the reset of its counts.
type Override struct {
	Name        string    `json:"name"` // of the limit
	Fingerprint string    `json:"fingerprint"`
	Address     string    `json:"address,omitempty"`
	Limit       string    `json:"limit"` // the amounts, or unlimited, blocked or reset
	Since       time.Time `json:"since"`
	Until       time.Time `json:"until,omitzero"`
	Note        string    `json:"note,omitempty"`
	// Void says why it has no effect, if it has none.
	Void string `json:"void,omitempty"`
}

// Overrides is a page of overrides.
type Overrides struct {
	Overrides []Override `json:"overrides"`
	Next      string     `json:"next,omitempty"` // empty on the last page
	// InForce counts those of all limits, and Most is how many there may be.
	InForce int `json:"in_force"`
	Most    int `json:"most"`
}

// RefusedKeys is the most refused keys of the last minutes.
type RefusedKeys struct {
	Minutes int `json:"minutes"` // the present minute is one of them
	// Nodes is how many nodes have answered, and Missing are the others.
	Nodes   int            `json:"nodes"`
	Missing []string       `json:"missing,omitempty"`
	Limits  []LimitRefused `json:"limits"`
}

// LimitRefused is the refusals of one key limit.
type LimitRefused struct {
	Name  string `json:"name"`
	Per   string `json:"per"`   // what its keys are
	Limit string `json:"limit"` // the default
	// Hidden says that the keys of this limit of ratelimit would be shown with usage.names.
	Hidden bool `json:"hidden,omitempty"`
	// Shadow says that the requests were admitted, and would have been refused.
	Shadow   bool         `json:"shadow,omitempty"`
	Refusals int64        `json:"refusals"` // of all keys
	Keys     []RefusedKey `json:"keys"`
}

// RefusedKey is one key and its refusals.
type RefusedKey struct {
	Fingerprint string `json:"fingerprint"`
	Address     string `json:"address,omitempty"` // the key, if it is a client's address or the name of a team
	// Empty marks the key that all requests without one share.
	Empty    bool  `json:"empty,omitempty"`
	Refusals int64 `json:"refusals"` // at least
	Nodes    int   `json:"nodes"`    // that list it
	// Limit is the key's own, if it has an override or an entry in keys.
	Limit string `json:"limit,omitempty"`
}

// Fingerprint writes the hash of a key for people.
func Fingerprint(limit string, hash uint64) string { return policy.Fingerprint(limit, hash) }

// ShowKey asks for the standing of a key.
func (c *Client) ShowKey(ctx context.Context, r KeyRequest) (Key, error) {
	return post[Key](ctx, c, KeyShow.Path(), r)
}

// ChangeKey sets, blocks, unsets or resets a key in the whole cluster.
func (c *Client) ChangeKey(ctx context.Context, action KeyAction, r KeyRequest) (KeyChange, error) {
	return post[KeyChange](ctx, c, action.Path(), r)
}

// Overrides asks for all overrides of a limit, or of all limits for "".
func (c *Client) Overrides(ctx context.Context, name string) (all Overrides, err error) {
	for all.Overrides = []Override{}; ; {
		page, err := get[Overrides](ctx, c, OverridesPath, url.Values{"name": {name}, "after": {all.Next}})
		page.Overrides = append(all.Overrides, page.Overrides...)
		if all = page; err != nil || all.Next == "" {
			return all, err
		}
	}
}

// RefusedKeys asks for the most refused keys of a limit, or of all limits for "".
func (c *Client) RefusedKeys(ctx context.Context, name string, top int) (RefusedKeys, error) {
	return get[RefusedKeys](ctx, c, RefusedKeysPath, url.Values{"name": {name}, "top": {strconv.Itoa(top)}})
}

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

// Page sizes and limits for the lists of overrides and refused keys.
const (
	OverridesPage      = 1000
	RefusedKeysDefault = 10
	RefusedKeysMax     = 30
)

// KeyAction is what a [KeyRequest] asks for.
type KeyAction string

// The actions. All use POST, so that the key never appears in a URL.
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
	// Name is an entry of key_limits, or a limit or domain of the ratelimit configuration.
	Name string `json:"name"`
	// Key is the key's text. Several parts are joined by commas.
	Key string `json:"key,omitempty"`
	// Fingerprint identifies the key by its hash: a fingerprint, or the key_id from the access log.
	Fingerprint string `json:"fingerprint,omitempty"`
	// Plan is the plan that the key's requests select. It determines the amounts that the response
	// shows and that Keep retains.
	Plan string `json:"plan,omitempty"`
	// Limit is the new limit for the set action: amounts such as 5000/hour, or unlimited, or
	// blocked.
	Limit []string `json:"limit,omitempty"`
	// Keep makes the set action retain the key's amounts for periods that Limit does not name.
	Keep bool `json:"keep,omitempty"`
	// Period restricts the reset action to the amount with this period, such as min or month.
	Period string `json:"period,omitempty"`
	// Seconds is how long a set or block lasts. 0 means until it is unset.
	Seconds int64 `json:"seconds,omitempty"`
	// Note is a comment for set, block and reset, visible to anyone with read access.
	Note string `json:"note,omitempty"`
}

// Key is the current limit and usage of one key.
type Key struct {
	Name        string `json:"name"` // the key limit's name
	Fingerprint string `json:"fingerprint"`
	ID          string `json:"key_id"`            // the same hash as the fingerprint, in the access log's format
	Address     string `json:"address,omitempty"` // the key itself, if it is known not to be secret
	Limit       string `json:"limit"`             // the amounts, or unlimited, or blocked
	Source      string `json:"source"`            // where the limit comes from: override, keys, keys_file, plan or default
	// Plans lists the plans that would give the key another limit. It is set if the request named
	// no known plan.
	Plans  []string `json:"plans,omitempty"`
	Shadow bool     `json:"shadow,omitempty"`
	// Stated is true if callers of the limit API state the limit. Amounts then has each count of the key.
	Stated    bool        `json:"stated,omitempty"`
	Amounts   []KeyAmount `json:"amounts"`
	Overrides []Override  `json:"overrides,omitempty"`
	// Classes lists the classes that share the key's token bucket, in order of priority.
	Classes []KeyClass `json:"classes,omitempty"`
	// Refusals describes what the nodes have refused of the key in the last 10 s, by class. Quota can be left
	// meanwhile, such as the reserve of another class. Only the action show sets it, and only for the keys that
	// some node refuses most.
	Refusals []string `json:"refusals,omitempty"`
	// Slots is set if the limit bounds the key's concurrent requests.
	Slots *KeySlots `json:"slots,omitempty"`
	// BannedSeconds is set if the key is banned. It is the time until the ban has ended and one of
	// the key's amounts has quota.
	BannedSeconds float64 `json:"banned_seconds,omitempty"`
	// Unused is true if the key has no count and this node has not refused it recently.
	Unused bool `json:"unused,omitempty"`
	// Unreached is the number of unreachable members, whose counts may be missing.
	Unreached int `json:"unreached,omitempty"`
}

// KeySlots is the number of requests that a key has in progress.
type KeySlots struct {
	Used *int64 `json:"used,omitempty"` // absent if the node that counts the key did not respond
	Most int64  `json:"most"`
}

// KeyAmount is the remaining quota under one of a key's amounts.
type KeyAmount struct {
	// Amount is a text such as 5/min. It is ?/min if the caller keeps the limit to itself, and
	// "5/min or 9/min" if it is unknown which one the key's calls state. Units and Most are then 0.
	Amount string `json:"amount"`
	Units  int64  `json:"units"` // the amount as a number
	// Unit is the limit's unit, or empty for requests. With USD, the numbers are microdollars.
	Unit string `json:"unit,omitempty"`
	Kind string `json:"kind"` // window, sliding or bucket
	Most int64  `json:"most"` // the maximum remaining quota: the amount, or a bucket's burst
	// Used is the usage that counts against the amount, which it can exceed. It is absent if it is
	// unknown.
	Used *int64 `json:"used,omitempty"`
	// Left is the remaining quota, or -1 if the node that counts the key did not respond. It
	// excludes quota that has been leased to other nodes for a busy key.
	Left int64 `json:"left"`
	// Unknown explains a Left of -1 that has another cause than a missing response.
	Unknown string `json:"unknown,omitempty"`
	// RenewsSeconds is the time until the window ends, or for other kinds until the full quota is
	// available. It is 0 if nothing is used.
	RenewsSeconds float64 `json:"renews_seconds"`
	// RetrySeconds is the time until the next request is admitted, if no quota is left.
	RetrySeconds float64 `json:"retry_seconds,omitempty"`
}

// KeyChange is the result of changing a key, and how far the change has propagated.
type KeyChange struct {
	Key Key `json:"key"`
	// Changed is false if unset found no override.
	Changed bool `json:"changed"`
	// Replaced is the limit of an earlier override that this set or block permanently replaced.
	Replaced string `json:"replaced,omitempty"`
	// Dropped lists the amounts that stopped applying, because the set action named none for their
	// periods.
	Dropped []string `json:"dropped,omitempty"`
	// Nodes is how many nodes have applied the change. Missing lists the other nodes, which receive
	// it once reachable.
	Nodes   int      `json:"nodes"`
	Missing []string `json:"missing,omitempty"`
	// Saved is true if the responding node has written the change to disk.
	Saved bool `json:"saved"`
}

// Override is a limit set for one key at run time, or a reset of the key's counts.
type Override struct {
	Name        string    `json:"name"` // the key limit's name
	Fingerprint string    `json:"fingerprint"`
	Address     string    `json:"address,omitempty"`
	Limit       string    `json:"limit"` // the amounts, or unlimited, blocked or reset
	Since       time.Time `json:"since"`
	Until       time.Time `json:"until,omitzero"`
	Note        string    `json:"note,omitempty"`
	// Void explains why the override has no effect, if so.
	Void string `json:"void,omitempty"`
}

// Overrides is a page of overrides.
type Overrides struct {
	Overrides []Override `json:"overrides"`
	Next      string     `json:"next,omitempty"` // empty on the last page
	// InForce is the number of active overrides across all limits, and Most is the maximum.
	InForce int `json:"in_force"`
	Most    int `json:"most"`
}

// RefusedKeys lists the keys with the most refusals in the last few minutes.
type RefusedKeys struct {
	Minutes int `json:"minutes"` // includes the current minute
	// Nodes is how many nodes responded, and Missing lists those that did not.
	Nodes   int            `json:"nodes"`
	Missing []string       `json:"missing,omitempty"`
	Limits  []LimitRefused `json:"limits"`
	// Floods has the current traffic of the most refused keys, in the limits that have classes or
	// are per host. It is absent without such limits.
	Floods *Overload `json:"floods,omitempty"`
}

// LimitRefused holds the refusals of one key limit.
type LimitRefused struct {
	Name  string `json:"name"`
	Per   string `json:"per"`   // describes what the limit uses as its key
	Limit string `json:"limit"` // the default limit per key
	Terms string `json:"terms"` // Limit and Per, with the plans and the number of listed keys
	// Hidden is true if the keys of this ratelimit limit are hidden because usage.names is off.
	Hidden bool `json:"hidden,omitempty"`
	// Shadow is true if the limit is in shadow mode, so the counted requests were actually
	// admitted.
	Shadow   bool         `json:"shadow,omitempty"`
	Refusals int64        `json:"refusals"` // total over all keys
	Keys     []RefusedKey `json:"keys"`
}

// RefusedKey is one key and its refusals.
type RefusedKey struct {
	Fingerprint string `json:"fingerprint"`
	Address     string `json:"address,omitempty"` // the key itself, if it is a client address, a team name or a host
	// Empty marks the key shared by all requests that carry no key.
	Empty    bool  `json:"empty,omitempty"`
	Refusals int64 `json:"refusals"` // a lower bound
	Nodes    int   `json:"nodes"`    // how many nodes reported the key
	// Limit is the key's individual limit, if it has an override or an entry in keys.
	Limit string `json:"limit,omitempty"`
}

// Fingerprint formats a key's hash for display.
func Fingerprint(limit string, hash uint64) string { return policy.Fingerprint(limit, hash) }

// ShowKey returns the current limit and usage of a key.
func (c *Client) ShowKey(ctx context.Context, r KeyRequest) (Key, error) {
	return post[Key](ctx, c, KeyShow.Path(), r)
}

// ChangeKey sets, blocks, unsets or resets a key in the whole cluster.
func (c *Client) ChangeKey(ctx context.Context, action KeyAction, r KeyRequest) (KeyChange, error) {
	return post[KeyChange](ctx, c, action.Path(), r)
}

// Overrides returns all overrides of a limit, or of all limits if name is "".
func (c *Client) Overrides(ctx context.Context, name string) (all Overrides, err error) {
	for all.Overrides = []Override{}; ; {
		page, err := get[Overrides](ctx, c, OverridesPath, url.Values{"name": {name}, "after": {all.Next}})
		page.Overrides = append(all.Overrides, page.Overrides...)
		if all = page; err != nil || all.Next == "" {
			return all, err
		}
	}
}

// RefusedKeys returns the most refused keys of a limit, or of all limits if name is "".
func (c *Client) RefusedKeys(ctx context.Context, name string, top int) (RefusedKeys, error) {
	return get[RefusedKeys](ctx, c, RefusedKeysPath, url.Values{"name": {name}, "top": {strconv.Itoa(top)}})
}

package keyadmin

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/subak-io/subak/internal/admin/web"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/overrides"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/keylimit/wire"
	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/ratelimit"
)

// inUseTimeout is how long inUse waits for the key's owner.
const inUseTimeout = 700 * time.Millisecond

// subject is the key and the limit that an admin request refers to.
type subject struct {
	limits        *catalog
	entry         *keylimit.Entry  // nil if the limit has been removed
	caller        ratelimit.Caller // its Rule is set only for a limit of a ratelimit listener
	name, address string
	key           keylimit.Key
	host          string // the key's text, if the limit is per host and the text is known
}

// counted returns the subject under which the key's requests are counted. For a host, that may be a
// wildcard, or all unlisted hosts.
func (s subject) counted() *subject {
	if s.host != "" {
		key, name, _ := s.entry.Resolve([]byte(s.host))
		s.key = key
		s.setHost(string(name))
	}
	return &s
}

// setHost records a host that an operator has named or listed.
func (s *subject) setHost(host string) {
	s.host, s.address = host, host
	if len(host) > overrides.MaxAddressBytes {
		s.address = ""
	}
}

// subjectOf resolves the key that an admin request names, and moves any override of the key to its
// current hash.
func (mgr *Manager) subjectOf(ctx context.Context, action api.KeyAction, r *api.KeyRequest) (subject, error) {
	s, err := mgr.findSubject(ctx, action, r)
	// The other actions apply to a host alone, even if it has shared a count so far.
	if err == nil && (action == api.KeyShow || action == api.KeyReset) {
		s = *s.counted()
	}
	if err == nil && s.entry != nil && s.entry.Stated {
		mgr.findStatements(ctx, &s)
	}
	if err == nil && s.entry != nil && s.entry.FormerHashes(s.key) != nil {
		mgr.move(ctx, moveOf(s.entry, s.key))
	}
	return s, err
}

// lacksFormerCounts reports whether the key may have counts under former hash secrets that cannot
// be found, because only its current hash is known.
func (s *subject) lacksFormerCounts() bool {
	return s.caller.Rule == nil && s.entry != nil && s.entry.HasFormerCounts() && s.entry.FormerHashes(s.key) == nil
}

// findSubject parses the key or fingerprint of an admin request. An override outlives its limit, so
// a fingerprint is accepted even if the limit has been removed.
func (mgr *Manager) findSubject(ctx context.Context, action api.KeyAction, r *api.KeyRequest) (s subject, err error) {
	settled := mgr.deps.Settled()
	s = subject{limits: mgr.clusterCatalog(ctx, r.Name), name: r.Name}
	s.entry, s.caller.Rule = s.limits.find(r.Name)
	text := strings.TrimSpace(cmp.Or(r.Fingerprint, r.Key))
	hash, isFingerprint := policy.ParseFingerprint(r.Name, text)
	id, isID := policy.ParseKeyID(text)
	marked := r.Fingerprint != "" || policy.HasFingerprintPrefix(text)
	isMarkedFingerprint := marked && isFingerprint
	isIDOfOverride := func() bool { return isID && mgr.hasOverride(r.Name, id) }
	switch {
	case s.limits.empty():
		return s, s.limits.noSuchLimit()
	case s.entry == nil && !isMarkedFingerprint && !isIDOfOverride(): // only a hash can name a key of a removed limit
		return s, s.limits.noSuchLimit()
	case !settled || !mgr.Ready():
		return s, errStarting
	case (strings.TrimSpace(r.Key) == "") == (r.Fingerprint == ""):
		return s, refuse(web.ErrInvalid, "give either a key, which is not empty, or a fingerprint")
	case isMarkedFingerprint:
		return mgr.withHash(s, hash), nil
	case isID && (marked || s.entry == nil):
		return mgr.withID(s, id)
	case r.Fingerprint != "":
		return s, refuse(web.ErrInvalid, "that is no fingerprint of %s: it is mistyped, or belongs to another key limit", r.Name)
	}
	if why := mgr.deps.Tenants().TeamKey(text); why != "" {
		return mgr.teamKey(ctx, action, s, text, why)
	}
	// A plaintext key may look like a hash. Treat the text as a hash only if no such key is known.
	asKey, err := mgr.withKey(ctx, action, s, text)
	switch {
	case !isFingerprint && !isID, err == nil && mgr.isKnown(ctx, &asKey):
		return asKey, err
	case isFingerprint:
		return mgr.withHash(s, hash), nil
	}
	if asID, wrong := mgr.withID(s, id); err != nil || wrong != nil || mgr.isKnown(ctx, &asID) {
		return asID, wrong
	}
	return asKey, nil
}

// teamKey handles an admin request whose key is a team's secret API key. That is usually a mistake,
// because limits count a team by its name, so teamKey returns an error. It accepts the key only if
// requests are actually counted under that text, or if the action removes an existing override for
// it.
func (mgr *Manager) teamKey(ctx context.Context, action api.KeyAction, s subject, text, why string) (subject, error) {
	if spelt, err := s.entry.Canonical(text); err == nil && s.caller.Rule == nil {
		s.key = s.entry.Hash([]byte(spelt))
		if action == api.KeyUnset && mgr.hasAnyOverride(&s) || mgr.inUse(ctx, &s) {
			return s, nil
		}
	}
	return s, refuse(web.ErrInvalid, "no request has that key: %s", why)
}

func (mgr *Manager) withHash(s subject, hash uint64) subject {
	mgr.mu.Lock()
	hash = mgr.set.MovedTo(hash)
	mgr.mu.Unlock()
	s.key, s.address = (keylimit.Key{ID: hash}), mgr.addressOf(s.name, hash)
	if s.entry != nil {
		s.key = s.entry.ByID(hash)
		if s.entry.PerHost() {
			s.setHost(cmp.Or(s.address, s.entry.NameOf(hash)))
		}
	}
	if s.caller.Rule != nil {
		s.caller = s.caller.Rule.ByHash(hash)
	}
	return s
}

// withID is like withHash, for a key_id from the access log. Unlike a fingerprint, a key_id has no
// checksum that ties it to its limit. So a key_id of another limit is detected only if that limit
// has recently refused the key.
func (mgr *Manager) withID(s subject, id uint64) (subject, error) {
	if other := mgr.LimitOf(id); other != "" && other != s.name {
		return s, refuse(web.ErrInvalid, "that is a key_id of %s; fix: give that name, as key_limit in the access log has it", other)
	}
	return mgr.withHash(s, id), nil
}

// withKey treats text as a plaintext key. It rejects a key that looks like a mistake, unless
// requests have used it, or the action shows or removes an existing override for it.
func (mgr *Manager) withKey(ctx context.Context, action api.KeyAction, s subject, text string) (_ subject, err error) {
	var mistake string
	if rule := s.caller.Rule; rule != nil {
		if s.caller, err = rule.Find(text); err != nil {
			return s, refuse(web.ErrInvalid, "%v", err)
		}
		s.entry = s.caller.Rule.Entry
		s.name = s.caller.Rule.Name
		s.key = s.caller.Key
		if len(s.caller.Text) <= MaxAddressBytes && strings.ToValidUTF8(s.caller.Text, "") == s.caller.Text {
			s.address = s.caller.Text
		}
		if s.caller.Rule.IsDomain() {
			mistake = "that descriptor matches no limit of the domain " + s.name + "; fix: write all its entries in the order in which the gateway sends them"
		}
	} else {
		spelt, err := s.entry.Canonical(text)
		if err != nil {
			return s, refuse(web.ErrInvalid, "%v", err)
		}
		s.key = s.entry.Hash([]byte(spelt))
		if Public(&s.entry.Limit) {
			s.address = spelt
		} else if s.entry.PerHost() {
			s.setHost(spelt)
		}
		mistake = cmp.Or(mgr.deps.Tenants().Mismatch(&s.entry.Limit, text), s.entry.LikelyMistake(text))
	}
	if mistake == "" {
		return s, nil
	}
	readsOrRemovesOverride := (action == api.KeyShow || action == api.KeyUnset) && mgr.hasAnyOverride(&s)
	if readsOrRemovesOverride || mgr.inUse(ctx, &s) {
		return s, nil
	}
	return s, refuse(web.ErrInvalid, "no request has that key: %s (to insist on it as written, give %s)", mistake, api.Fingerprint(s.name, s.key.ID))
}

// isKnown reports whether the key has an override, is listed in the configuration, or is used by
// requests.
func (mgr *Manager) isKnown(ctx context.Context, s *subject) bool {
	source := s.entry.Source(s.key, "")
	return mgr.hasAnyOverride(s) || source == keylimit.FromKeys || source == keylimit.FromFile || mgr.inUse(ctx, s)
}

// inUse reports whether a key has a count under any plan, or was refused at this node lately.
func (mgr *Manager) inUse(ctx context.Context, s *subject) bool {
	if mgr.LimitOf(s.key.ID) == s.name {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, inUseTimeout)
	defer cancel()
	if s.caller.Rule != nil {
		hits, _, _ := s.caller.Count(ctx)
		return hits > 0 || s.caller.Rule.ByHash(s.key.ID).Countable()
	}
	if s.entry.Stated {
		return hasState(ctx, s.limits.keyLimits, s.charges(""))
	}
	charges := s.entry.PossibleCharges(s.key, 0)
	if _, reset := s.entry.AllowedFor(s.key, ""); reset != 0 {
		charges = append(charges, s.entry.PossibleCharges(s.key, reset)...)
	}
	return hasState(ctx, s.limits.keyLimits, charges) || hasSlotOrBan(ctx, s.limits.keyLimits, s.entry, s.key)
}

func hasSlotOrBan(ctx context.Context, limits *keylimit.Limits, e *keylimit.Entry, key keylimit.Key) bool {
	charges, _ := e.AppendCharges(nil, key, "", 0)
	return e.Direct() && hasState(ctx, limits, charges)
}

// hasState reports whether the owner has usage or a ban for any of the charges.
func hasState(ctx context.Context, limits *keylimit.Limits, charges []keylimit.Charge) bool {
	limits.Inspect(ctx, charges)
	return slices.ContainsFunc(charges, func(c keylimit.Charge) bool { return c.Cause == wire.Banned || c.Remaining >= 0 && c.Total() > 0 })
}

// hasAnyOverride is hasOverride for all known hashes of a key.
func (mgr *Manager) hasAnyOverride(s *subject) bool {
	has := func(hash uint64) bool { return mgr.hasOverride(s.name, hash) }
	return has(s.key.ID) || slices.ContainsFunc(s.entry.FormerHashes(s.key), has)
}

func (mgr *Manager) hasOverride(name string, hash uint64) bool {
	return slices.ContainsFunc(mgr.recordsOf(hash), func(r *overrides.Record) bool { return r.Limit == name })
}

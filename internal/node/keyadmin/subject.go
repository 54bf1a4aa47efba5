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
	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/ratelimit"
)

// inUseTimeout is how long the question whether a key is in use waits for the node that counts it.
const inUseTimeout = 700 * time.Millisecond

// subject is one key of one limit.
type subject struct {
	limits        *catalog
	entry         *keylimit.Entry  // nil if the limit is gone
	caller        ratelimit.Caller // has a Rule for a limit of ratelimit
	name, address string
	key           keylimit.Key
}

// subjectOf finds the key that a request names, with its override under its current hash.
func (d *Manager) subjectOf(ctx context.Context, action api.KeyAction, r *api.KeyRequest) (subject, error) {
	s, err := d.findSubject(ctx, action, r)
	if err == nil && s.entry != nil && s.entry.FormerHashes(s.key) != nil {
		d.move(ctx, moveOf(s.entry, s.key))
	}
	return s, err
}

// lacksFormerCounts reports whether a key limit's key may have counts that its hash does not lead to.
func (s *subject) lacksFormerCounts() bool {
	return s.caller.Rule == nil && s.entry != nil && s.entry.HasFormerCounts() && s.entry.FormerHashes(s.key) == nil
}

// findSubject reads the key of a request. An override outlives its limit, so its fingerprint may be used then.
func (d *Manager) findSubject(ctx context.Context, action api.KeyAction, r *api.KeyRequest) (s subject, err error) {
	settled := d.deps.Settled()
	s = subject{limits: d.catalog(), name: r.Name}
	s.entry, s.caller.Rule = s.limits.find(r.Name)
	text := strings.TrimSpace(cmp.Or(r.Fingerprint, r.Key))
	hash, isFingerprint := policy.ParseFingerprint(r.Name, text)
	id, isID := policy.ParseKeyID(text)
	marked := r.Fingerprint != "" || policy.HasFingerprintPrefix(text)
	switch {
	case s.limits.empty() || s.entry == nil && !(marked && isFingerprint) && !(isID && d.hasOverride(r.Name, id)):
		return s, s.limits.noSuchLimit()
	case !settled || !d.Ready():
		return s, errStarting
	case (strings.TrimSpace(r.Key) == "") == (r.Fingerprint == ""):
		return s, refuse(web.ErrInvalid, "give either a key, which is not empty, or a fingerprint")
	case marked && isFingerprint:
		return d.withHash(s, hash), nil
	case isID && (marked || s.entry == nil):
		return d.withID(s, id)
	case r.Fingerprint != "":
		return s, refuse(web.ErrInvalid, "that is no fingerprint of %s: it is mistyped, or belongs to another key limit", r.Name)
	}
	if why := d.deps.Tenants().TeamKey(text); why != "" {
		return d.teamKey(ctx, action, s, text, why)
	}
	// A key may look like a hash. It is taken for one only if nothing speaks for the key itself.
	asKey, err := d.withKey(ctx, action, s, text)
	switch {
	case !isFingerprint && !isID, err == nil && d.isKnown(ctx, &asKey):
		return asKey, err
	case isFingerprint:
		return d.withHash(s, hash), nil
	}
	if asID, wrong := d.withID(s, id); err != nil || wrong != nil || d.isKnown(ctx, &asID) {
		return asID, wrong
	}
	return asKey, nil
}

// teamKey refuses the secret key of a team, unless requests without auth have it as their key too,
// or an override of it is to be removed.
func (d *Manager) teamKey(ctx context.Context, action api.KeyAction, s subject, text, why string) (subject, error) {
	if spelt, err := s.entry.Canonical(text); err == nil && s.caller.Rule == nil {
		if s.key = s.entry.Hash([]byte(spelt)); action == api.KeyUnset && d.hasAnyOverride(&s) || d.inUse(ctx, &s) {
			return s, nil
		}
	}
	return s, refuse(web.ErrInvalid, "no request has that key: %s", why)
}

func (d *Manager) withHash(s subject, hash uint64) subject {
	d.mu.Lock()
	hash = d.set.MovedTo(hash)
	d.mu.Unlock()
	if s.key, s.address = (keylimit.Key{ID: hash}), d.addressOf(s.name, hash); s.entry != nil {
		s.key = s.entry.ByID(hash)
	}
	if s.caller.Rule != nil {
		s.caller = s.caller.Rule.ByHash(hash)
	}
	return s
}

// withID is withHash for a key_id. That has no check digits, so it does not show its limit.
func (d *Manager) withID(s subject, id uint64) (subject, error) {
	if other := d.LimitOf(id); other != "" && other != s.name {
		return s, refuse(web.ErrInvalid, "that is a key_id of %s; fix: give that name, as key_limit in the access log has it", other)
	}
	return d.withHash(s, id), nil
}

// withKey takes a text for the key itself. One that looks like a mistake is refused, unless requests
// have had it, or an override of it is to be shown or removed.
func (d *Manager) withKey(ctx context.Context, action api.KeyAction, s subject, text string) (_ subject, err error) {
	var mistake string
	if rule := s.caller.Rule; rule != nil {
		if s.caller, err = rule.Find(text); err != nil {
			return s, refuse(web.ErrInvalid, "%v", err)
		}
		s.entry, s.name, s.key = s.caller.Rule.Entry, s.caller.Rule.Name, s.caller.Key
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
		if s.key = s.entry.Hash([]byte(spelt)); Public(&s.entry.Limit) {
			s.address = spelt
		}
		mistake = cmp.Or(d.deps.Tenants().Mismatch(&s.entry.Limit, text), s.entry.LikelyMistake(text))
	}
	readsOrRemoves := action == api.KeyShow || action == api.KeyUnset
	if mistake == "" || readsOrRemoves && d.hasAnyOverride(&s) || d.inUse(ctx, &s) {
		return s, nil
	}
	return s, refuse(web.ErrInvalid, "no request has that key: %s (to insist on it as written, give %s)", mistake, api.Fingerprint(s.name, s.key.ID))
}

// isKnown reports whether requests, the file or an override have a key.
func (d *Manager) isKnown(ctx context.Context, s *subject) bool {
	return d.hasAnyOverride(s) || s.entry.Source(s.key, "") == keylimit.FromKeys || d.inUse(ctx, s)
}

// inUse reports whether a key has a count under any plan, or was refused at this node lately.
func (d *Manager) inUse(ctx context.Context, s *subject) bool {
	if d.LimitOf(s.key.ID) == s.name {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, inUseTimeout)
	defer cancel()
	if s.caller.Rule != nil {
		hits, _, _ := s.caller.Count(ctx)
		return hits > 0 || s.caller.Rule.ByHash(s.key.ID).Countable()
	}
	charges := s.entry.PossibleCharges(s.key, 0)
	if _, reset := s.entry.AllowedFor(s.key, ""); reset != 0 {
		charges = append(charges, s.entry.PossibleCharges(s.key, reset)...)
	}
	s.limits.keyLimits.Inspect(ctx, charges)
	return slices.ContainsFunc(charges, func(c keylimit.Charge) bool { return c.Remaining >= 0 && c.Remaining < c.Rule.Most() })
}

// hasAnyOverride is hasOverride for all known hashes of a key.
func (d *Manager) hasAnyOverride(s *subject) bool {
	has := func(hash uint64) bool { return d.hasOverride(s.name, hash) }
	return has(s.key.ID) || slices.ContainsFunc(s.entry.FormerHashes(s.key), has)
}

func (d *Manager) hasOverride(name string, hash uint64) bool {
	return slices.ContainsFunc(d.recordsOf(hash), func(r *overrides.Record) bool { return r.Limit == name })
}

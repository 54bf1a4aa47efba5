package keylimit

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"slices"

	"github.com/subak-io/subak/internal/base/calendar"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// A hold's ID is its parts in the encoding of package wire, followed by an HMAC under the secret of
// the key hash, all in URL-safe base64. Without the HMAC, a caller could overstate what it was
// charged, and be refunded the difference.
const (
	holdIDFormat = "subak hold 1\n" // part of the HMAC's input, so that another format is rejected
	holdMACBytes = 16
	maxHoldParts = 2 * policy.MaxLimits * wire.MaxParts
	maxStatus    = 999
)

// ErrBadHold is returned for a hold ID that this cluster did not issue.
var ErrBadHold = errors.New("this cluster did not issue that hold; fix: pass the hold exactly as it was returned")

// EncodeHold returns the ID of a hold. It does not reveal the key.
func (l *Limits) EncodeHold(h Hold) string {
	body := h.encode()
	return base64.RawURLEncoding.EncodeToString(append(body, l.env.Secret.signHold(body)...))
}

// DecodeHold returns the hold that any node of the cluster encoded, under the current or a former
// secret.
func (l *Limits) DecodeHold(id string) (h Hold, err error) {
	raw, err := base64.RawURLEncoding.Strict().DecodeString(id)
	if err != nil || len(raw) <= holdMACBytes {
		return Hold{}, ErrBadHold
	}
	body, mac := raw[:len(raw)-holdMACBytes], raw[len(raw)-holdMACBytes:]
	signed := func(s FormerSecret) bool { return hmac.Equal(mac, s.Secret.signHold(body)) }
	if !signed(FormerSecret{Secret: l.env.Secret}) && (l.env.Former == nil || !slices.ContainsFunc(l.env.Former.secrets, signed)) {
		return Hold{}, ErrBadHold
	}
	h, ok := decodeHold(body)
	if !ok {
		return Hold{}, ErrBadHold
	}
	return h, nil
}

func (h Hold) encode() []byte {
	c := wire.NewWriter()
	h.parts = slices.Clone(h.parts) // coding writes to the fields
	h.code(c)
	return c.Take()
}

func decodeHold(encoded []byte) (h Hold, ok bool) {
	c := wire.NewReader()
	c.Load(encoded)
	h.code(c)
	return h, c.OK()
}

func (s Secret) signHold(body []byte) []byte {
	mac := hmac.New(sha256.New, s[:])
	mac.Write([]byte(holdIDFormat))
	mac.Write(body)
	return mac.Sum(nil)[:holdMACBytes]
}

// code reads or writes the hold.
func (h *Hold) code(c *wire.Coder) {
	periods := []calendar.Period{"", calendar.Day, calendar.Month}
	for i := range wire.List(c, &h.parts, maxHoldParts) {
		p := &h.parts[i]
		// An ID has no field for the flag, and does not use Actual otherwise.
		p.Actual = 0
		if p.bans {
			p.Actual = 1
		}
		p.Code(c)
		p.bans, p.Actual = p.Actual == 1, 0
		period := slices.Index(periods, p.calendar)
		c.Int(&period, len(periods)-1)
		p.calendar = periods[period]
		for k := range wire.List(c, &p.statuses, maxStatus) {
			c.Int(&p.statuses[k], maxStatus)
		}
	}
}

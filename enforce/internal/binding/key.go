package binding

// KeyRefusal is a refusal by the key limit with the given name.
type KeyRefusal struct {
	Name  string
	Limit Limit
}

// KeySlot is embedded in limit.Decision. It lets middleware store a key limit's refusal there, without adding
// to the public API.
type KeySlot struct{ refusal *KeyRefusal }

func (s *KeySlot) slot() *KeySlot { return s }

// SetKeyRefusal stores r in a *limit.Decision.
func SetKeyRefusal(decision interface{ slot() *KeySlot }, r KeyRefusal) { decision.slot().refusal = &r }

// KeyRefusalIn returns the stored refusal, or nil.
func KeyRefusalIn(s KeySlot) *KeyRefusal { return s.refusal }

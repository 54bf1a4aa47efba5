package ledger

import (
	"bytes"
	"reflect"
	"testing"
	"unsafe"

	"github.com/subak-io/subak/allocator/ledger/internal/ballot"
	"github.com/subak-io/subak/allocator/ledger/internal/epochchain"
	"github.com/subak-io/subak/allocator/ledger/internal/model"
	"github.com/subak-io/subak/allocator/ledger/internal/peers"
	"github.com/subak-io/subak/allocator/ledger/internal/restart"
)

// fieldTreatment lists, for each field of the state, whether the model checker's canonical encoding
// must include it. "" means that it must. Any other text is the reason why the field may be
// omitted.
//
// A new field makes TestExplorerClonesAndEncodesEveryField fail until it is listed here, copied in
// cloneLedger if it holds a pointer, slice or map, and written by the encoder if a rule reads it.
func fieldTreatment() map[string]map[string]string {
	const (
		constant   = "the same for the whole exploration"
		scratch    = "set before each use"
		derived    = "follows from fields that are written"
		shown      = "only reported"
		lower      = "a lower component, which the ledger also holds"
		skipsOnly  = "only skips the books that have no loans"
		oneBudget  = "all epochs of a world have the same budget"
		recomputed = "every pass of the explorer computes it before a rule reads it"
	)
	return map[string]map[string]string{
		"ledger.Ledger": {
			"cfg": constant, "epoch": derived, "last": "", "digest": shown, "activeBody": shown, "listed": "no roster changes by itself here",
			"parked":    "no world removes a budget",
			"hardUnder": "no world has two quick restarts during a change of nodes with takeover",
			"books":     "", "peers": "", "chain": "", "incarnation": "", "disk": "", "tenure": "", "voter": "", "lending": "it has only scratch",
		},
		"loanbook.Books": {"books": "", "tracked": skipsOnly, "listed": "", "nodes": derived, "layouts": "a row comes with its epoch, so it can always be read", "frozen": "", "withheld": ""},
		"loanbook.Book": {
			"name": "a world has one budget", "granularity": derived, "index": "", "base": derived, "ceiling": "", "withheld": "", "limit": derived, "fraction": "", "Demand": recomputed, "Pressure": shown,
			"in": "", "caps": "", "out": "", "outTotal": derived, "outUntil": derived, "outKnown": derived, "own": recomputed, "ownReported": shown,
			"loans": "", "pubCeiling": shown, "changed": shown, "want": recomputed, "keep": recomputed, "releasedNow": shown, "tracked": skipsOnly,
		},
		"loanbook.Fraction": {"Base": "", "Limit": ""},
		"loanbook.borrowed": {"amount": "", "end": ""},
		"loanbook.lentRow":  {"seq": "", "borrowerInc": "", "borrowerSeq": "", "amount": "", "end": ""},
		"model.Release":     {"Seq": "", "Amount": ""},
		"model.Loan":        {"To": "", "Amount": ""},
		"model.EpochID":     {"Version": "", "Hash": ""},
		"peers.Table":       {"cfg": constant, "inc": "", "seq": "", "log": "", "peers": "", "distrusted": "no clock is distrusted here"},
		"peers.peer":        {"row": "", "full": "", "at": "", "floor": "", "refusedUntil": "no roster changes by itself here"},
		"peers.Row": {
			"Inc": derived, "Seq": derived, "Term": derived, "Epoch": derived, "Acked": derived, "Recovering": derived,
			"Echo": derived, "Ballot": derived, "Support": derived, "Layout": derived, "Lists": "",
		},
		"peers.publishLog": {"entries": ""},
		"peers.published":  {"seq": "", "at": ""},
		"epochchain.Chain": {
			"cfg": constant, "peers": lower, "cur": "", "position": derived, "active": "", "strayed": "", "acked": "", "adoptedAt": "",
			"ackFrom": "no capacity is delegated to a proxy here", "wait": "", "replaceable": "", "otherRoster": "", "steady": "", "scratch": scratch,
			"seenActive": "no roster changes by itself here", "departed": "no roster changes by itself here",
		},
		"restart.Incarnation": {
			"cfg": constant, "durable": constant, "peers": lower, "chain": lower, "highest": "", "superseded": "", "proved": "", "recovering": "",
			"former": "", "stateOutdated": shown, "quarantine": "", "startedAt": "", "quarantineTerm": "", "shortQuarantine": "", "quick": "",
		},
		"restart.Persisted": {
			"Incarnation": "", "LentTo": "", "Term": "read only at the start", "Recovering": "read only at the start", "Quick": "read only at the start",
			"Epoch": "written as whether the incarnation is unconfirmed", "LentUnknown": "written as whether the incarnation is unconfirmed",
		},
		"persist.State": {
			"incarnation": lower, "books": lower, "version": "written as whether the disk is up to date", "failing": "no disk is full here", "lent": "", "saved": "",
		},
		"entitlement.Tenure": {
			"cfg": constant, "peers": lower, "chain": lower, "incarnation": lower, "books": lower, "disk": lower,
			"leaving": "", "handOverFrom": "no capacity is delegated to a proxy here", "portionsFrom": "no capacity is delegated to a proxy here", "count": "",
		},
		"entitlement.count": {
			"nodes": "", "now": recomputed, "rosters": "", "returning": "", "returned": shown, "handedOver": "",
			"stale": recomputed, "until": recomputed, "ends": recomputed, "absent": recomputed, "horizon": recomputed, "sorted": scratch, "steps": scratch,
		},
		"entitlement.votesOn":    {"supports": "", "goneVotes": "", "leftVotes": "", "goneUntil": recomputed, "leftUntil": recomputed},
		"entitlement.electorate": {"epoch": "", "self": derived, "votes": derived},
		"takeover.Voter":         {"cfg": constant, "peers": lower, "chain": lower, "incarnation": lower, "books": lower, "disk": lower, "tenure": lower, "votes": ""},
		"takeover.votes": {
			"nodes": "", "formerEnd": "", "formerTerm": constant, "votesUnknown": "", "votesEnd": "takeover is not turned off here",
			"unsaved": shown, "flags": shown, "busyUntil": shown, "rowDue": shown, "renewOftenUntil": shown,
		},
		"takeover.candidate": {"cast": shown, "echo": "", "goneFrom": "", "aliveFrom": "", "gone": "", "unsaved": "no disk is full here", "left": "", "final": derived},
		"epochchain.Steady":  {"Added": oneBudget, "Dropped": oneBudget, "Retuned": "", "Resized": "", "Least": ""},
		"model.Least":        {"Budget": "a world has one budget", "Limit": "", "Base": "", "Soft": ""},
		"ledger.StoredVotes": {"Term": constant, "Gone": "", "Left": "", "Forgotten": "", "InForce": "", "Returning": "", "Final": derived},
		"ledger.Row": {
			"Node": "", "Inc": "", "Seq": "", "Term": "", "Epoch": "", "Acked": "", "Recovering": "", "Digest": shown, "Tagged": "",
			"Clock": "the ledger does not read it", "Group": constant, "Heard": "", "Only": "", "Extra": "", "Sections": "", "Pressures": shown,
		},
		"ledger.Entry":   {"Of": "", "Heard": ""},
		"peers.Heard":    {"Inc": "", "Seq": ""},
		"ledger.Section": {"Ceiling": "", "Demand": "", "Loans": "", "Caps": ""},
		"ledger.Loan":    {"To": "", "Amount": ""},
		"ledger.Cap":     {"Lender": "", "Seq": "", "Amount": ""},
		"ledger.Stored": {
			"Incarnation": "", "Term": "", "Epoch": "", "Body": derived, "Active": "", "Strayed": "", "Replaceable": "", "Recovering": "",
			"Ceilings": "", "Wait": "", "Floors": "", "LentTo": "", "LentUnknown": "", "Votes": "", "Pending": "", "OtherRoster": "",
			"ActiveBody": shown, "Fractions": "", "HardPPM": "", "Parked": "no world removes a budget",
		},
		"ledger.StoredCeiling":  {"Budget": "a world has one budget", "Ceiling": ""},
		"ledger.StoredFraction": {"Budget": "a world has one budget", "Base": "", "Limit": ""},
		"ledger.StoredFloor":    {"Node": "", "Incarnation": ""},
		"loanbook.Step":         {"Until": "", "Rate": ""},
		"ledger.actor":          {"l": "", "plane": "", "written": "written as whether the disk is up to date"},
	}
}

// immutable reports whether values of type t never change, so that clones may share them.
func immutable(t reflect.Type) bool {
	switch t {
	case reflect.TypeFor[*Row](), reflect.TypeFor[*Epoch](), reflect.TypeFor[*Directory](), reflect.TypeFor[*Stored](),
		reflect.TypeFor[*model.Epoch](), reflect.TypeFor[*restart.Persisted](), reflect.TypeFor[peers.Lists](), reflect.TypeFor[ballot.Ballot](),
		reflect.TypeFor[*epochchain.Steady](), reflect.TypeFor[peers.Support]():
		return true
	}
	return false
}

// accessibleField makes an unexported field readable and writable.
func accessibleField(v reflect.Value, i int) reflect.Value {
	f := v.Field(i)
	return reflect.NewAt(f.Type(), unsafe.Pointer(f.UnsafeAddr())).Elem()
}

// sharedMemory returns the paths of the mutable values that x and y share.
func sharedMemory(path string, x, y reflect.Value, seen map[uintptr]bool) (list []string) {
	if immutable(x.Type()) {
		return nil
	}
	switch x.Kind() {
	case reflect.Pointer:
		if !x.IsNil() && x.Pointer() == y.Pointer() {
			return []string{path}
		}
		if x.IsNil() || seen[x.Pointer()] {
			return nil
		}
		seen[x.Pointer()] = true
		return sharedMemory(path, x.Elem(), y.Elem(), seen)
	case reflect.Slice:
		if x.Len() > 0 && x.Pointer() == y.Pointer() {
			return []string{path}
		}
		for i := range x.Len() {
			list = append(list, sharedMemory(path, x.Index(i), y.Index(i), seen)...)
		}
	case reflect.Struct:
		for i := range x.NumField() {
			list = append(list, sharedMemory(path+"."+x.Type().Field(i).Name, accessibleField(x, i), accessibleField(y, i), seen)...)
		}
	case reflect.Map, reflect.Func, reflect.Chan, reflect.Interface, reflect.UnsafePointer:
		return []string{path + " is of a kind that this test does not know how to compare"}
	}
	return list
}

// prober modifies the values of a state one at a time, and records whether the canonical encoding
// changes.
type prober struct {
	w             *smallWorld
	s             *worldState
	enc           encoder
	plain         []byte
	distinguished map[string]bool // by type and field
	// fields is the result of fieldTreatment.
	fields map[string]map[string]string
}

// probe modifies every value within v. names are the fields that contain v, outermost first. It
// skips fields that are already known to affect the encoding.
func (p *prober) probe(v reflect.Value, names []string) {
	switch v.Kind() {
	case reflect.Pointer:
		if v.IsNil() {
			return
		}
		if v.Type() == reflect.TypeFor[*model.Epoch]() {
			for _, e := range p.w.epochs {
				p.try(v, reflect.ValueOf(e.model()), names)
			}
			return
		}
		p.probe(v.Elem(), names)
	case reflect.Interface:
		if !v.IsNil() {
			p.probe(reflect.ValueOf((*Row)(v.Interface().(*rowLists))), names)
		}
	case reflect.Slice:
		for i := range v.Len() {
			p.probe(v.Index(i), names)
		}
		if v.Len() > 0 {
			p.try(v, v.Slice(0, v.Len()-1), names)
		}
	case reflect.Struct:
		fields := p.fields[v.Type().String()]
		for i := range v.NumField() {
			name := v.Type().Field(i).Name
			if why, listed := fields[name]; listed && why == "" {
				p.probe(accessibleField(v, i), append(names[:len(names):len(names)], v.Type().String()+"."+name))
			}
		}
	case reflect.Bool:
		p.try(v, reflect.ValueOf(!v.Bool()).Convert(v.Type()), names)
	case reflect.String:
		p.try(v, reflect.ValueOf(v.String()+"!").Convert(v.Type()), names)
	default:
		for _, d := range []int64{1, -1, 2, -2, 3, -3, 40} {
			if v.CanInt() {
				p.try(v, reflect.ValueOf(v.Int()+d).Convert(v.Type()), names)
			} else if u := int64(v.Uint()) + d; u >= 0 {
				p.try(v, reflect.ValueOf(uint64(u)).Convert(v.Type()), names)
			}
		}
	}
}

// try temporarily sets v to x and encodes the state. An impossible value may make the encoder
// panic, which is ignored.
func (p *prober) try(v, x reflect.Value, names []string) {
	known := true
	for _, n := range names {
		known = known && p.distinguished[n]
	}
	if known {
		return
	}
	old := reflect.ValueOf(v.Interface())
	defer func() {
		_ = recover()
		v.Set(old)
	}()
	v.Set(x)
	p.enc.encode(p.w, p.s)
	if !bytes.Equal(p.enc.buf, p.plain) {
		for _, n := range names {
			p.distinguished[n] = true
		}
	}
}

func (p *prober) state(w *smallWorld, s *worldState) {
	p.w, p.s = w, s
	p.enc.encode(w, s)
	p.plain = bytes.Clone(p.enc.buf)
	for i := range w.nodes {
		if s.actors[i] != nil {
			p.probe(reflect.ValueOf(s.actors[i]), nil)
		}
		p.probe(reflect.ValueOf(&s.disk[i]).Elem(), nil)
		for j := range w.nodes {
			p.probe(reflect.ValueOf(&s.mail[i][j][0]).Elem(), nil)
		}
	}
}

// The model checker's results are valid only if a clone shares no mutable memory with its original,
// and states that behave differently have different encodings.
func TestExplorerClonesAndEncodesEveryField(t *testing.T) {
	p := prober{distinguished: map[string]bool{}, fields: fieldTreatment()}
	handedOver := worldOfAHandover()
	handedOver.meet(3, a)
	for _, w := range []*smallWorld{worldOfTerms(), worldOfCrashes(), worldOfTrio(), worldOfAnEdit(), worldOfJoining(), worldOfForce(), worldOfVotes(), worldOfALoweredLimit(), handedOver} {
		count := 0
		x := &explorer{w: w, workers: 1, maxStates: 1 << 30, each: func(s *worldState) {
			if count++; count%10 != 0 {
				return
			}
			p.state(w, s)
			for i := range w.nodes {
				if s.actors[i] != nil {
					checkClone(t, s.actors[i].l)
				}
			}
		}}
		x.run(3)
	}
	for _, v := range []any{actor{}, Stored{}} {
		p.checkFields(t, reflect.TypeOf(v))
	}
}

// checkFields requires that fieldTreatment lists all fields of typ, and recurses into the fields
// that the encoding must distinguish.
func (p *prober) checkFields(t *testing.T, typ reflect.Type) {
	for typ.Kind() == reflect.Pointer || typ.Kind() == reflect.Slice {
		typ = typ.Elem()
	}
	if typ.Kind() != reflect.Struct || typ == reflect.TypeFor[model.Epoch]() {
		return
	}
	for f := range typ.Fields() {
		name := typ.String() + "." + f.Name
		switch why, listed := p.fields[typ.String()][f.Name]; {
		case !listed:
			t.Errorf("%s is new: copy it, encode it and list it in fieldTreatment()", name)
		case why != "":
		case !p.distinguished[name] && typ.Name() != "EpochID":
			t.Errorf("%s may differ between states that count as one", name)
		default:
			p.checkFields(t, f.Type)
		}
	}
}

func checkClone(t *testing.T, l *Ledger) {
	t.Helper()
	dropScratch(l)
	c := cloneLedger(l)
	if !reflect.DeepEqual(l, c) {
		t.Fatal("a clone differs from its original")
	}
	list := sharedMemory("Ledger", reflect.ValueOf(l).Elem(), reflect.ValueOf(c).Elem(), map[uintptr]bool{})
	if len(list) > 0 {
		t.Fatalf("a clone shares memory with its original: %v", list)
	}
}

package keyed

import (
	"encoding/binary"
	"hash/maphash"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
)

func TestConcurrentTakesOnOneKeyStayWithinTheCredit(t *testing.T) {
	const goroutines, each, keys = 8, 20_000, 3
	table := New(100)
	var credit atomic.Uint64
	credit.Store(1<<64 - 1000) // the credit wraps around during the test
	begin := credit.Load()
	var taken [keys]atomic.Uint64
	var wg sync.WaitGroup
	for g := range goroutines {
		wg.Go(func() {
			rng := rand.New(rand.NewPCG(1, uint64(g)))
			for range each {
				k := rng.IntN(keys)
				c := Terms{Credit: credit.Add(1), Cap: 50, Late: 1 << 40, Need: 1 + rng.Uint64N(9)}
				key := uint64(k)<<60 | 7
				b, out := table.Take(key, c)
				switch {
				case out == Taken && rng.IntN(4) == 0:
					b.Return(key, c.Need)
				case out == Taken:
					taken[k].Add(c.Need)
				case rng.IntN(2) == 0:
					table.Ask(key, c)
				}
			}
		})
	}
	wg.Wait()
	granted := credit.Load() - begin
	for k := range taken {
		// Allow for initial tokens: each goroutine that inserts the key concurrently can get up to
		// 9 extra tokens.
		if got := taken[k].Load(); got > granted+9*goroutines || got < granted*9/10 {
			t.Errorf("key %d: %d taken of %d granted", k, got, granted)
		}
	}
	if table.Evicted() != 0 {
		t.Errorf("%d evicted", table.Evicted())
	}
}

// There are far more keys than buckets, all in one set, so buckets are reassigned constantly.
func TestConcurrentKeysInOneSetAreNotDuplicatedOrOverdrawn(t *testing.T) {
	const goroutines, each = 8, 20_000
	table := New(1)
	var credit atomic.Uint64
	var held sync.Map
	var place Place // shared by all goroutines
	var wg sync.WaitGroup
	for g := range goroutines {
		wg.Go(func() {
			rng := rand.New(rand.NewPCG(2, uint64(g)))
			for range each {
				key := 2 + rng.Uint64N(40)
				c := Terms{Credit: credit.Add(1), Cap: 20, Late: 1 << 40, Need: 1 + rng.Uint64N(3)}
				if old, ok := held.Load(key); ok && rng.IntN(2) == 0 {
					old.(*Bucket).Take(key, c) // the bucket may belong to another key by now
					table.Ask(key, c)
					continue
				}
				b, out := (*Bucket)(nil), Gone
				switch rng.IntN(3) {
				case 0:
					place.Fetch()
					b = table.At(&place)
					out = b.Take(key, c)
				case 1:
					b = table.First(key)
					out = b.Take(key, c)
				}
				if out == Gone {
					b, out = table.Take(key, c)
					place.Remember(b)
				}
				held.Store(key, b)
				if out == Taken && rng.IntN(4) == 0 {
					b.Return(key, c.Need)
				}
			}
		})
	}
	wg.Wait()
	seen := map[uint64]bool{}
	s := &table.pages.At(0)[0]
	for w := range ways {
		key := s[w].key.Load()
		if key == busy || seen[key] && key != 0 {
			t.Errorf("way %d has key %d, which is busy or there twice", w, key)
		}
		seen[key] = true
		if over := int64(s[w].used.Load() - credit.Load()); over > 0 {
			t.Errorf("way %d has spent %d of the future", w, over)
		}
	}
	if table.Evicted() == 0 {
		t.Error("nothing was evicted: the test tested nothing")
	}
}

func TestReturnedTokensAreAllThatABucketGivesBeyondItsCap(t *testing.T) {
	table, c := New(1), Terms{Credit: 100, Cap: 50, Need: 3, Start: 50}
	table.Take(2, c)
	c.Credit, c.Need = c.Credit+10, 1
	spend := func() (units int) {
		for _, out := table.Take(2, c); out == Taken; _, out = table.Take(2, c) {
			units++
		}
		return units
	}
	full := spend()
	table.Return(2, 3)
	if returned := spend(); full != 50 || returned != 3 {
		t.Errorf("it gave %d and then %d, want 50 and 3", full, returned)
	}
}

func TestANewKeyHasItsStartUpToTheCap(t *testing.T) {
	for start, want := range map[uint64]int{0: 1, 2: 1, 15: 5, 1000: 16} {
		table, c, passed := New(1), Terms{Credit: 7, Cap: 50, Need: 3, Start: start}, 0
		level := table.Level(2, c)
		for _, out := table.Take(2, c); out == Taken; _, out = table.Take(2, c) {
			passed++
		}
		if passed != want || int(level/3) != want {
			t.Errorf("start %d: %d passed from a level of %d, want %d", start, passed, level, want)
		}
	}
}

func TestNewAndEvictedKeysCanPayTheirFirstRequest(t *testing.T) {
	table := New(1) // one set
	c := Terms{Credit: 1000, Cap: 50, Need: 3}
	for range 2 {
		if _, out := table.Take(2, c); out != Taken {
			t.Fatal("the first request was refused")
		}
		if _, out := table.Take(2, Terms{Credit: c.Credit, Cap: 50, Need: 1}); out != Short {
			t.Fatal("a new key had more than its first request costs")
		}
		c.Credit += 100 // long enough to be full
		for key := range uint64(ways) {
			table.Take(10+key, c)
		}
		if table.find(2) != nil {
			t.Fatal("the fullest of the set was not the one to go")
		}
	}
}

func TestABucketThatHasGoneToAnotherKeyIsNotTouched(t *testing.T) {
	table := New(1)
	c := Terms{Credit: 1000, Cap: 50, Need: 2}
	b, _ := table.Take(2, c)
	c.Credit += 20
	for key := range uint64(ways) {
		table.Take(10+key, c)
	}
	used, asked := b.used.Load(), b.offered.Load()
	c.Credit += 20
	if out := b.Take(2, c); out != Gone {
		t.Errorf("Take of a bucket that is another key's: %v, want Gone", out)
	}
	b.Return(2, 2)
	if !b.offer(2, c) || !table.Ask(2, c) {
		t.Error("Ask must treat an evicted key as new")
	}
	if u, a := b.used.Load(), b.offered.Load(); u != used || a != asked {
		t.Errorf("the other key's words went from %d, %d to %d, %d", used, asked, u, a)
	}
}

// A key's demand, including refused work, is capped at the amount that its bucket would have
// admitted.
func TestDemandOfAKeyIsCappedByItsBucket(t *testing.T) {
	table := New(10)
	c := Terms{Cap: 10, Need: 1}
	asked, taken := 0, 0
	for i := range 10_000 { // one credit for each ten requests
		c.Credit = 1000 + uint64(i/10)
		b, out := table.Take(2, c)
		switch {
		case out == Taken && i%3 == 0: // also admitted by all other limits
			taken++
		case out == Taken:
			b.Return(2, c.Need)
			if table.Ask(2, c) {
				asked++
			}
		}
	}
	if got := asked + taken; got < 990 || got > 1020 {
		t.Errorf("%d admitted and %d more offered, of 1000 credits and a cap of 10", taken, asked)
	}
}

func TestABucketIdleUntilTheCreditWrapsIsFull(t *testing.T) {
	for _, gone := range []uint64{51, 1 << 40, 1 << 62, 1 << 63, 1<<63 + 1, 1<<64 - 100} {
		table := New(1)
		c := Terms{Credit: 77, Cap: 50, Need: 1}
		table.Take(2, c)
		c.Credit += gone
		if got := table.Level(2, c); got != 50 {
			t.Errorf("%d credits later it holds %d, want the cap of 50", gone, got)
		}
		if _, out := table.Take(2, Terms{Credit: c.Credit, Cap: 50, Need: 50}); out != Taken {
			t.Errorf("%d credits later it does not give its cap", gone)
		}
	}
}

func TestAStaleCallerDoesNotSeeAFullBucket(t *testing.T) {
	for _, late := range []uint64{1, 50, 51, 1000} {
		table := New(1)
		c := Terms{Credit: 5000, Cap: 50, Late: 1000, Need: 1}
		table.Take(2, c) // has nothing left
		c.Credit -= late
		if _, out := table.Take(2, c); out != Short || table.Level(2, c) != -int64(late) {
			t.Errorf("%d late: %v, and %d in the bucket", late, out, table.Level(2, c))
		}
	}
}

func TestAMillionKeysStayInTheTableOfAHundredThousand(t *testing.T) {
	const keys, maximum = 100_000, 64*100_000 + 256
	table := New(keys)
	if got := table.Bytes(); got > maximum {
		t.Errorf("%d bytes, want at most %d", got, maximum)
	}
	seed := maphash.MakeSeed()
	held := Terms{Credit: 1 << 40, Cap: 100, Need: 1}
	name := make([]byte, 8)
	take := func(i int) {
		binary.BigEndian.PutUint64(name, uint64(i))
		table.Take(Hash(seed, string(name)), held)
	}
	for i := range keys {
		take(i)
	}
	if lost := table.Evicted(); lost > keys/50 {
		t.Errorf("%d of %d keys evicted from a table sized for them", lost, keys)
	}
	i := keys
	allocs := testing.AllocsPerRun(newKeys, func() {
		take(i)
		i++
	})
	if allocs != 0 {
		t.Errorf("%v allocations for a new key", allocs)
	}
	if got := table.Bytes(); got > maximum {
		t.Errorf("%d bytes after all of them, want at most %d", got, maximum)
	}
	if table.Evicted() < newKeys-2*keys {
		t.Errorf("%d of %d keys evicted: the test tested nothing", table.Evicted(), newKeys)
	}
}

func TestOfTwoBucketsOfOneKeyTheOneThatLookupsFindStays(t *testing.T) {
	table := New(1)
	_, at := table.locate(2)
	s := &table.pages.At(0)[0]
	first, second := (at+3)%ways, (at+5)%ways // two callers inserted the key concurrently
	s[second].key.Store(2)
	s[first].key.Store(2)
	for range 2 { // each of the two callers removes duplicates
		if s.dedupe(2, at) != &s[first] {
			t.Error("another bucket stays than the first")
		}
	}
	if s[first].key.Load() != 2 || s[second].key.Load() != 0 {
		t.Error("want the first to have the key and the second none")
	}
}

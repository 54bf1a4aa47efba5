package loanbook

import (
	"slices"

	"github.com/subak-io/subak/allocator/ledger/internal/model"
)

// layoutsMax is the number of config epochs whose Layout is cached, in addition to the layouts that
// the peers' newest rows need.
const layoutsMax = 64

// Layout maps the per-budget sections of a gossip row to this node's loan books. There is one
// Layout for each config epoch, because a row lists budgets in the order of its own epoch, and that
// order may differ between epochs. Sections and books are matched by budget name.
type Layout struct {
	epoch *model.Epoch
	books []*Book // by section; nil for a budget that has no book here
}

// Epoch returns the config epoch that y describes.
func (y *Layout) Epoch() *model.Epoch { return y.epoch }

// Books returns the loan book of each section, or nil for a budget that has no book here.
func (y *Layout) Books() []*Book { return y.books }

// Section returns the index of budget b's section in a gossip row with this layout, or -1 if there
// is none.
func (y *Layout) Section(b *Book) int {
	if i := b.index; i >= 0 && i < len(y.books) && y.books[i] == b {
		return i
	}
	return slices.Index(y.books, b)
}

// Layout returns the layout of a known epoch, or nil.
func (s *Books) Layout(id model.EpochID) *Layout {
	for _, y := range slices.Backward(s.layouts) {
		if y.epoch.ID == id {
			return y
		}
	}
	return nil
}

// AddLayout registers epoch e, so that rows published under it can be read. When the cache is full,
// it evicts the oldest layout that is not needed.
func (s *Books) AddLayout(e *model.Epoch, needed func(*Layout) bool) {
	if len(s.layouts) >= layoutsMax+s.nodes {
		if i := slices.IndexFunc(s.layouts, func(y *Layout) bool { return !needed(y) }); i >= 0 {
			s.layouts = slices.Delete(s.layouts, i, i+1)
		}
	}
	y := &Layout{epoch: e, books: make([]*Book, len(e.Budgets))}
	s.bind(y)
	s.layouts = append(s.layouts, y)
}

// bind points each section of the layouts to the current loan book of the same name.
func (s *Books) bind(layouts ...*Layout) {
	for _, y := range layouts {
		for i := range y.books {
			y.books[i] = s.Named(y.epoch.Budgets[i].Name)
		}
	}
}

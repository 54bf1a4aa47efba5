package schedule

// series is a node's latest series of quick restarts. To an operator, its incarnations are one process
// that never stopped (rule "quick-restart").
type series struct {
	first uint64 // the first incarnation
	// open is set while the node is stopped, and its next start may still continue the series.
	open bool
}

// covers reports whether declaring the incarnation inc dead would include a part of the series.
func (s *series) covers(inc uint64) bool { return s.first <= inc }

// declareDead records an operator's promise that the incarnation inc stays stopped.
func (s *series) declareDead(inc uint64) {
	if s.covers(inc) {
		s.open = false
	}
}

// start records the start of the incarnation inc, and reports whether it is a quick restart. soon says
// whether little time has passed since the node stopped.
func (s *series) start(inc uint64, soon bool) (quick bool) {
	quick = s.open && soon
	s.open = false
	if !quick {
		s.first = inc
	}
	return quick
}

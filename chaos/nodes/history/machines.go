package history

// measureMargin is the error of a [Measurement], in percent of the limit. It counts a few hundred
// requests, and each node rounds its part.
const measureMargin = 3

// checkMachines checks that a stable cluster admits its whole limit, that a sick machine costs at
// most its own base, and that the status names what is wrong with it.
func (c *checker) checkMachines() {
	for _, m := range c.Measurements {
		least := 100*(m.Members&^m.Sick).Len()/m.Members.Len() - measureMargin
		switch {
		case m.Percent >= least:
		case m.Sick == 0:
			c.fail(Violation{Rule: "the whole limit returns", At: m.Done}, "all nodes are well, but they admit %d %% of the limit", m.Percent)
		default:
			c.fail(Violation{Rule: "a sick machine costs at most its base", At: m.Done}, "only %s is sick, but %s admit %d %% of the limit", m.Sick, m.Members, m.Percent)
		}
	}
	for _, e := range c.Events {
		if e.Kind == CauseNotNamed {
			c.fail(Violation{Rule: "the status names the cause", At: e.At}, "%s is sick, but %s", e.Nodes, e.Note)
		}
	}
}

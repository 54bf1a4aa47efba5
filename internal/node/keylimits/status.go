package keylimits

type troubles struct{}

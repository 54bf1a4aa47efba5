package config

import "time"

// Clearance configures the signed cookie that marks a confirmed visitor.
type Clearance struct {
	// TTL is how long a clearance lasts. A longer one spares visitors challenges, and lets an attacker
	// collect more clearances. 10s to 30 days. Default 1h.
	TTL time.Duration `yaml:"ttl" default:"1h"`
	// Challenge lets a browser clear itself by a proof of work, when its request is refused or its
	// class is overloaded, and renews the clearances in use. Default false: only a backend's Subak-Clear header clears a visitor.
	Challenge bool `yaml:"challenge" default:"false"`
}

// OrSwitch lets the section be written as true.
func (Clearance) OrSwitch() {}

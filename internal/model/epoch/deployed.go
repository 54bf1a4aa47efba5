package epoch

import "slices"

// v0.7.0 knows only one program, and records its limits in Notes.Deployed: the [Declaration].Version of each limit,
// and an entry for each class. This file converts that record in both directions, for an upgrade and its rollback.

// deployedOf returns Notes.Deployed for a program's declarations.
func deployedOf(declared Declarations) map[string]uint64 {
	deployed := map[string]uint64{}
	for subject, x := range declared {
		if x.isPending() {
			continue
		}
		deployed[subject] = x.Version
		for _, class := range x.Classes {
			deployed[subject+"/"+class] = 0
		}
	}
	return deployed
}

// migrateDeployed returns the declarations that Notes.Deployed stands for, given those of the program's present code.
// It omits a limit that the code lacks and that has changed since, because an operator has then declared it.
func (d *Document) migrateDeployed(inCode Declarations) Declarations {
	out, values := Declarations{}, d.requestedValues()
	for subject, inCluster := range d.Declarations() {
		version, deployed := d.Notes.Deployed[subject]
		if !deployed || !inCode.has(subject) && version != inCluster.Version {
			continue
		}
		x := Declaration{Version: version, Values: values[subject]}
		if version == inCode[subject].Version {
			x.Values = inCode[subject].Values
		}
		x.Classes = slices.DeleteFunc(inCluster.Classes, func(class string) bool {
			_, ok := d.Notes.Deployed[subject+"/"+class]
			return !ok
		})
		out[subject] = x
	}
	return out
}

package epoch

import "github.com/subak-io/subak/internal/migrate"

// While a cluster has one program, Notes.Deployed summarizes that program's declarations: the [Declaration].Version
// of each limit, and an entry for each class. The epoch's ID covers it, so all nodes must write it alike. It is read
// only from a stored epoch that has no record of the program in Notes.Sources.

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
func (d *Document) migrateDeployed(inCode Declarations) Declarations {
	out, values := Declarations{}, d.requestedValues()
	for subject, inCluster := range d.Declarations() {
		l := migrate.ProgramLimit{Subject: subject, InCluster: migrate.Declaration(inCluster)}
		l.InCluster.Values = values[subject]
		if x, ok := inCode[subject]; ok {
			l.InCode = new(migrate.Declaration(x))
		}
		if x, declared := migrate.ProgramDeclaration(d.Notes.Deployed, l); declared {
			out[subject] = Declaration(x)
		}
	}
	return out
}

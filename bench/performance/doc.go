// Command performance runs all benchmarks, one after another, and writes their results into
// docs/design/performance.md, bench/README.md and README.md. It needs Linux and an otherwise idle machine.
// Run it in the bench directory, or with "make performance ARGS=…":
//
//	go run ./performance            (all suites, half an hour)
//	go run ./performance kv lock    (only these suites; the others keep their results)
//	go run ./performance -long      (long windows and more kills, an hour and a half)
//	go run ./performance -smoke     (checks that each suite prints its figures; changes no document)
//	go run ./performance -build     (only builds the suites)
//	go run ./performance -render    (only writes the documents, from the stored results)
//
// The suites are built with CGO_ENABLED=0, like bin/kith. The output of each suite is stored in
// bench/results, below a header that records the build and the machine. The documents are a function
// of these files: the text between "<!-- begin NAME -->" and "<!-- end NAME -->" is generated, and so
// is docs/design/performance.svg. The documents show the tables of layout.go; the other figures
// stay in the results. Finally, the command prints which targets the results miss.
//
// A suite that fails or exceeds its time limit does not stop the others. Its results are marked as
// incomplete, and are stored unless the stored ones have more figures. The documents are written
// after each suite, so an interrupt loses only the current one.
package main

// Package gocron tests a recipe that runs the jobs of go-co-op/gocron on one replica. The recipe is
// in manual_test.go. The package has tests only, and is a module of its own so that kith does not
// require gocron.
package gocron

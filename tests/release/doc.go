// Package release tests the scripts that check, tag and package a release. They run in scratch
// repositories, with fakes of make and go.
package release

// Package gocron runs the recipe for gocron of docs/integrations.md. It has tests only, and is a
// module of its own so that kith does not require gocron.
package gocron

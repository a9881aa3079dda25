// Package web tests the HTTP API against its OpenAPI document, the status page, examples/chat, examples/webapp and package
// live in a real browser, and package forward with other libraries. It is a module of its own because of its dependencies.
package web

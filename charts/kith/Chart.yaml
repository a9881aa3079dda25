apiVersion: v2
name: kith
description: Replicated keys, locks and elections, with agents as voters and your program as observers
type: application
version: 0.14.0
appVersion: 0.14.0
kubeVersion: ">=1.27.0-0"
home: https://github.com/kith-go/kith

package httpapi

import (
	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/kv"
)

// CallOptions is [client.CallOptions].
type CallOptions = client.CallOptions

// Entry is [client.Entry].
type Entry = client.Entry

// Explanation is [client.Explanation].
type Explanation = client.Explanation

// Finding is [client.Finding].
type Finding = client.Finding

// Function is [client.Function].
type Function = client.Function

// FunctionEvent is [client.FunctionEvent].
type FunctionEvent = client.FunctionEvent

// FunctionNode is [client.FunctionNode].
type FunctionNode = client.FunctionNode

// FunctionOptions is [client.FunctionOptions].
type FunctionOptions = client.FunctionOptions

// Functions is [client.Functions].
type Functions = client.Functions

// Held is [client.Held].
type Held = client.Held

// HeldError is [client.HeldError].
type HeldError = client.HeldError

// JoinOptions is [client.JoinOptions].
type JoinOptions = client.JoinOptions

// KeyChange is [client.KeyChange].
type KeyChange = client.KeyChange

// Leader is [client.Leader].
type Leader = client.Leader

// Listing is [client.Listing].
type Listing = client.Listing

// LockOptions is [client.LockOptions].
type LockOptions = client.LockOptions

// Member is [client.Member].
type Member = client.Member

// Millis is [client.Millis].
type Millis = client.Millis

// NodeChange is [client.NodeChange].
type NodeChange = client.NodeChange

// NodeInfo is [client.NodeInfo].
type NodeInfo = client.NodeInfo

// Nodes is [client.Nodes].
type Nodes = client.Nodes

// NodesEvent is [client.NodesEvent].
type NodesEvent = client.NodesEvent

// PeerExplanation is [client.PeerExplanation].
type PeerExplanation = client.PeerExplanation

// Peers is [client.Peers].
type Peers = client.Peers

// PeersSource is [client.PeersSource].
type PeersSource = client.PeersSource

// Publication is [client.Publication].
type Publication = client.Publication

// Queue is [client.Queue].
type Queue = client.Queue

// Reply is [client.Reply].
type Reply = client.Reply

// ReplyError is [client.ReplyError].
type ReplyError = client.ReplyError

// SessionInfo is [client.SessionInfo].
type SessionInfo = client.SessionInfo

// SessionOptions is [client.SessionOptions].
type SessionOptions = client.SessionOptions

// Slot is [client.Slot].
type Slot = client.Slot

// Sync is [client.Sync].
type Sync = client.Sync

// Txn is [client.Txn].
type Txn = client.Txn

// TxnCondition is [client.TxnCondition].
type TxnCondition = client.TxnCondition

// TxnOp is [client.TxnOp].
type TxnOp = client.TxnOp

// TxnOpResult is [client.TxnOpResult].
type TxnOpResult = client.TxnOpResult

// TxnResult is [client.TxnResult].
type TxnResult = client.TxnResult

// UnreachableError is [client.UnreachableError].
type UnreachableError = client.UnreachableError

// Value is [client.Value].
type Value = client.Value

// WriteOptions is [client.WriteOptions].
type WriteOptions = client.WriteOptions

// DefaultAddr is where an agent serves the API by default.
const DefaultAddr = client.DefaultAddr

// Limits of the body of a request, in bytes. The limits of the cluster may be lower.
const (
	MaxValue   = client.MaxValue
	MaxTxnBody = client.MaxTxnBody
	MaxMessage = client.MaxMessage
)

// Defaults of [SessionOptions].
const (
	DefaultSessionTTL   = client.DefaultSessionTTL
	DefaultSessionGrace = client.DefaultSessionGrace
)

// StatusAbsent is the status of a [NodeInfo] for a listed peer that the node has never seen.
const StatusAbsent = client.StatusAbsent

// Kinds of [NodeChange] for the peers list.
const (
	ListAdded   = client.ListAdded
	ListRemoved = client.ListRemoved
	ListChanged = client.ListChanged
)

// Kinds of [Publication].
const (
	PublicationMessage = client.PublicationMessage
	PublicationLag     = client.PublicationLag
	PublicationReady   = client.PublicationReady
)

// Kinds of [FunctionEvent].
const (
	FunctionReady  = client.FunctionReady
	FunctionCall   = client.FunctionCall
	FunctionCancel = client.FunctionCancel
)

// Levels of a [Finding].
const (
	LevelOK      = client.LevelOK
	LevelNotice  = client.LevelNotice
	LevelWarning = client.LevelWarning
	LevelProblem = client.LevelProblem
)

// Errors of a [Client]. Package client documents them.
var (
	ErrHeld        = client.ErrHeld
	ErrLimit       = client.ErrLimit
	ErrLost        = client.ErrLost
	ErrReleased    = client.ErrReleased
	ErrRevoked     = client.ErrRevoked
	ErrStreamEnded = client.ErrStreamEnded
)

// NewEntry returns e as the API encodes it.
func NewEntry(e kv.Entry) Entry { return client.NewEntry(e) }

// NewKeyChange returns c as the API encodes it.
func NewKeyChange(c kv.Change) KeyChange { return client.NewKeyChange(c) }

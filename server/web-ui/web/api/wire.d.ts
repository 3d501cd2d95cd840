// The responses of etcd's JSON gateway, as far as the web UI reads them. Bytes are base64, 64-bit integers are decimal
// strings, and a field with its default value is missing.

export interface Header {
  member_id?: string;
  cluster_id?: string;
  revision?: string;
}

export interface KeyValue {
  key: string;
  value?: string;
  create_revision?: string;
  mod_revision?: string;
  version?: string;
  lease?: string;
}

export interface RangeResponse {
  header?: Header;
  kvs?: KeyValue[];
  more?: boolean;
  count?: string;
}

export interface WatchResponse {
  header?: Header;
  watch_id?: string;
  created?: boolean;
  canceled?: boolean;
  cancel_reason?: string;
  compact_revision?: string;
  events?: { type?: "PUT" | "DELETE"; kv: KeyValue }[];
}

export interface StatusResponse {
  header?: Header;
  version?: string;
  leader?: string;
  raftIndex?: string;
  raftTerm?: string;
  raftAppliedIndex?: string;
  dbSize?: string;
  dbSizeInUse?: string;
  dbSizeQuota?: string;
  isLearner?: boolean;
  errors?: string[];
}

export interface LoadResponse {
  member_id?: string;
  window_ms?: string;
  clients?: {
    host?: string;
    port?: number;
    user?: string;
    program?: string;
    connections?: string;
    calls?: string;
    errors?: string;
    received_bytes?: string;
    sent_bytes?: string;
    watches?: string;
    granted_leases?: string;
    renewed_leases?: string;
  }[];
  paths?: { path?: string; reads?: string; writes?: string; bytes?: string }[];
}

export interface Usage {
  path?: string;
  is_folder?: boolean;
  keys?: string;
  current_bytes?: string;
  versions?: string;
  history_bytes?: string;
  mostly?: string;
  mostly_bytes?: string;
}

export interface Change {
  revision: string;
  index?: number;
  key: string;
  deleted?: boolean;
  create_revision?: string;
  lease?: string;
  author?: {
    time_ms?: string;
    cause?: "REQUEST" | "LEASE_REVOKED" | "LEASE_EXPIRED" | "LOAD";
    user?: string;
    address?: string;
  };
}

/** The response for each path below `/v3/`. */
export interface Responses {
  "kv/range": RangeResponse;
  "kv/txn": {
    header?: Header;
    succeeded?: boolean;
    responses?: { response_range?: RangeResponse; response_delete_range?: { deleted?: string } }[];
  };
  "keystead/history/changes": {
    changes?: Change[];
    more?: boolean;
    revision?: string;
    compacted?: string;
    enabled?: boolean;
  };
  "lease/grant": { TTL: string };
  /** The gateway wraps the messages of a stream in `result`, and `keystead ui` does not. */
  "lease/keepalive": { TTL?: string; result?: { TTL?: string } };
  "lease/leases": { leases?: { ID: string }[] };
  "lease/timetolive": { TTL?: string; grantedTTL?: string; keys?: string[] };
  "cluster/member/list": {
    members?: { ID: string; name?: string; clientURLs?: string[]; peerURLs?: string[]; isLearner?: boolean }[];
  };
  "maintenance/status": StatusResponse;
  "keystead/top/load": LoadResponse;
  "keystead/top/space": {
    done?: boolean;
    total?: Usage;
    children?: Usage[];
    age_ms?: string;
    used_bytes?: string;
    quota_bytes?: string;
  };
  "keystead/top/disconnect": { connections?: string };
  "auth/status": { enabled?: boolean; authRevision?: string };
  "auth/authenticate": { token: string };
  "auth/user/list": { users?: string[] };
  "auth/user/get": { roles?: string[] };
  "auth/role/list": { roles?: string[] };
  "auth/role/get": { perm?: { permType?: "READ" | "WRITE" | "READWRITE"; key?: string; range_end?: string }[] };
}

/** What the server of the web UI says about itself in `context.json`. */
export interface Context {
  /** A member, or the command `keystead ui`. */
  server: "member" | "command";
  /** Whether it passes writes on. */
  changes: boolean;
  /** The credentials that the command adds to calls without a token. */
  lent: { by: "password" | "certificate"; user: string | null } | null;
  /** The time limit of a call, if the user chooses it. */
  timeout_ms: number | null;
  /** The other members that the content security policy lets the web UI call. */
  origins?: string[];
}

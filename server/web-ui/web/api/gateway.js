// Calls etcd's JSON gateway. All addresses are relative to the document, so it works below any path.

import { session } from "./session.js";

/** @import { Responses, Context } from "./wire.d.ts" */

/**
 * The longest wait for a response or its next part, unless the context has a limit. A server gives up on a write after
 * seven seconds.
 */
let timeoutMs = 15_000;

/** A longer timer would fire at once. */
const MAX_TIMEOUT_MS = 2 ** 31 - 1;

/** The web UI waits this much longer than `keystead ui`, whose error includes the cause. */
const TIMEOUT_MARGIN_MS = 1000;

/** The message of all calls once the secret in the web UI's address is no longer valid. */
export const LINK_EXPIRED = "keystead ui was restarted, so open the new link that it printed";

/** The largest response that the web UI reads. */
const MAX_RESPONSE_BYTES = 32 * 1024 * 1024;

/** Browsers open six connections to a host. One list of calls leaves some of them to the rest of the web UI. */
const PARALLEL_CALLS = 3;

/** A call that failed. */
export class CallError extends Error {
  /** @type {number | undefined} The HTTP status, if there was a response. */
  status;

  /**
   * @param {"unavailable" | "login" | "denied" | "compacted" | "too large" | "role" | "unsupported" | "refused"} kind
   * @param {string} message
   */
  constructor(kind, message) {
    super(message);
    this.kind = kind;
    /** What the call has read before must no longer be shown. */
    this.endsAccess = kind === "denied" || kind === "login";
  }
}

/**
 * @param {unknown} error
 * @param {CallError["kind"]} kind
 */
export function failedAs(error, kind) {
  return error instanceof CallError && error.kind === kind;
}

/**
 * For `catch`: turns one kind of failure into undefined.
 * @param {CallError["kind"]} kind
 */
export function ignore(kind) {
  return (/** @type {unknown} */ error) => {
    if (!failedAs(error, kind)) throw error;
    return undefined;
  };
}

/**
 * Makes a call as the user of this tab. If the server wants a login, the session notes that.
 * @template {keyof Responses} Path
 * @param {Path} path
 * @param {object} request
 * @param {AbortSignal} [signal]
 */
export async function call(path, request, signal) {
  const { login } = session;
  try {
    return await post("../", path, request, { signal, token: login?.token });
  } catch (error) {
    if (error instanceof CallError && error.kind === "login" && login === session.login) {
      session.challenge = challengeOf(error.message, login !== undefined);
    }
    throw error;
  }
}

/**
 * @param {string} message
 * @param {boolean} hasLogin
 */
function challengeOf(message, hasLogin) {
  if (!hasLogin) return message.includes("authentication failed") ? "refused" : "missing";
  return message.includes("revision of auth store is old") ? "outdated" : "expired";
}

/**
 * Makes a call to the member at `base`.
 * @template {keyof Responses} Path
 * @param {string} base
 * @param {Path} path
 * @param {object} request
 * @param {{ signal?: AbortSignal | undefined, token?: string | undefined }} options
 */
export async function post(base, path, request, { signal, token }) {
  // A standby gives its member list only to callers that do not take it for their endpoints.
  /** @type {Record<string, string>} */
  const anyRole = path === "cluster/member/list" ? { "grpc-metadata-keystead-any-role": "true" } : {};
  const headers = { "content-type": "application/json", ...anyRole, ...authorization(token) };
  const body = encodeRequest(request);
  const text = await fetchText(`${base}v3/${path}`, signal, { method: "POST", headers, body });
  return /** @type {Responses[Path]} */ (parse(text));
}

/**
 * @param {string | undefined} token
 * @returns {Record<string, string>}
 */
export function authorization(token) {
  return token ? { authorization: token } : {};
}

/**
 * Later calls have the time limit of the context.
 * @param {AbortSignal} signal
 */
export async function readContext(signal) {
  const context = /** @type {Context} */ (parse(await fetchText("context.json", signal)));
  if (context.timeout_ms) timeoutMs = Math.min(context.timeout_ms + TIMEOUT_MARGIN_MS, MAX_TIMEOUT_MS);
  return context;
}

/** @param {object} request */
export function encodeRequest(request) {
  return JSON.stringify(request, (_, /** @type {unknown} */ value) => (typeof value === "bigint" ? `${value}` : value));
}

/**
 * Makes a call for each item, a few at a time, and keeps their order.
 * @template Item, Result
 * @param {Item[]} items
 * @param {(item: Item) => Promise<Result>} read
 */
export async function callEach(items, read) {
  /** @type {Result[]} */
  const results = [];
  const queue = items.entries();
  const work = async () => {
    for (const [index, item] of queue) results[index] = await read(item);
  };
  await Promise.all(Array.from({ length: PARALLEL_CALLS }, work));
  return results;
}

/**
 * @param {string} url
 * @param {AbortSignal | undefined} signal
 * @param {RequestInit} [init]
 */
export async function fetchText(url, signal, init) {
  const silence = new AbortController();
  const startTimer = () => setTimeout(() => silence.abort(), timeoutMs);
  let timer = startTimer();
  const limited = AbortSignal.any([silence.signal, ...(signal ? [signal] : [])]);
  try {
    const response = await fetch(url, { ...init, signal: limited });
    const text = await readBody(response, () => {
      clearTimeout(timer);
      timer = startTimer();
    });
    if (!response.ok) throw Object.assign(refusal(response.status, text), { status: response.status });
    return text;
  } catch (error) {
    if (error instanceof CallError) throw error;
    throw new CallError(
      "unavailable",
      limited.aborted ? "the server did not respond in time" : "the server cannot be reached",
    );
  } finally {
    clearTimeout(timer);
  }
}

/**
 * @param {Response} response
 * @param {() => void} onProgress
 */
async function readBody({ body }, onProgress) {
  if (!body) return "";
  const reader = body.pipeThrough(new TextDecoderStream()).getReader();
  let text = "";
  for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
    onProgress();
    text += chunk.value;
    if (text.length > MAX_RESPONSE_BYTES) {
      await reader.cancel();
      throw new CallError("too large", "the response is too large for the web UI; use the command line");
    }
  }
  return text;
}

/**
 * @param {number} status
 * @param {string} body
 */
function refusal(status, body) {
  if (body.startsWith("CommonName of client")) {
    return new CallError(
      "refused",
      "this member does not accept client certificates from browsers; run `keystead ui` instead",
    );
  }
  if (body.startsWith("Open the link that keystead ui printed")) return new CallError("unavailable", LINK_EXPIRED);
  const reported = body.startsWith("{") ? /** @type {{ message?: string }} */ (parse(body)).message : undefined;
  const message = reported?.replace(/^etcdserver: (mvcc: )?/, "") ?? `the server responded with HTTP status ${status}`;
  if (/user name is empty|invalid auth token|revision of auth store is old|authentication failed/.test(message)) {
    return new CallError("login", message);
  }
  // `keystead ui` reports this for the certificate of its profile.
  if (message.includes("certificate as revoked")) {
    return Object.assign(new CallError("unavailable", message), { endsAccess: true });
  }
  if (message.includes("has been compacted")) return new CallError("compacted", message);
  // Learners, standbys and demoted clusters all refuse with this text.
  if (message.includes("rpc not supported for learner")) return new CallError("role", message);
  if (message.includes("larger than max")) return new CallError("too large", message);
  // Without a message, the refusal comes from a guard or a proxy, and not from the user's roles.
  if (status === 403 && reported) return new CallError("denied", message);
  // etcd and older releases lack Keystead's own calls.
  if (status === 501 || (status === 404 && reported === "Not Found")) return new CallError("unsupported", message);
  // After a cancellation (499), a timeout or an error of the server, a write may have been applied.
  return new CallError(status >= 499 || status === 408 ? "unavailable" : "refused", message);
}

/**
 * @param {string} text
 * @returns {unknown}
 */
function parse(text) {
  try {
    return JSON.parse(text);
  } catch {
    throw new CallError("unavailable", "the response is not JSON; a proxy may have sent it");
  }
}

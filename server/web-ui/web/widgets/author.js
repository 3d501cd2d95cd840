// When a revision was made, and by whom.

import { h } from "../dom/element.js";
import { fromText, printable } from "../formats/bytes.js";
import { relativeTime } from "./links.js";
import { blank } from "./table.js";

/** @import { Author } from "../api/changes.js" */

/** @param {Author | undefined} author */
export function changeTime(author) {
  return relativeTime(author && author.timeMs / 1000);
}

/** @param {Author | undefined} author */
export function authorName(author) {
  if (!author) return blank();
  const { cause, user, address } = author;
  if (cause === "LEASE_EXPIRED") return h("span.muted", "the expiry of its lease");
  if (cause === "LOAD") return h("span.muted", "a copy from the source");
  return h(
    "span",
    user && [h("strong", printable(fromText(user))), " "],
    h(
      "span.muted",
      address || (!user && "a client on a Unix socket"),
      cause === "LEASE_REVOKED" && ", revoking its lease",
    ),
  );
}

/** @param {Author | undefined} author */
export function deletionName(author) {
  return author?.cause === "LEASE_EXPIRED" ? "Expired" : "Deleted";
}

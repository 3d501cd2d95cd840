//! The static files of the web UI, which `build.rs` embeds.

use http::HeaderMap;
use http::header::IF_NONE_MATCH;

const FILES: &[File] = include!(concat!(env!("OUT_DIR"), "/files.rs"));

/// A file below `web/`.
pub(crate) struct File {
    path: &'static str,
    pub content_type: &'static str,
    /// A hash of the content, in quotes.
    pub etag: &'static str,
    pub content: &'static [u8],
}

impl File {
    pub(crate) fn find(path: &str) -> Option<&'static File> {
        FILES.iter().find(|file| file.path == path)
    }

    /// Whether a request says that the browser has this version. A proxy that compresses marks the
    /// tag as weak.
    pub(crate) fn is_cached(&self, request: &HeaderMap) -> bool {
        let lists = request.get_all(IF_NONE_MATCH).into_iter();
        lists
            .flat_map(|list| list.to_str().unwrap_or_default().split(','))
            .any(|tag| tag.trim().trim_start_matches("W/") == self.etag)
    }
}

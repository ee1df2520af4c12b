//! The last change of membership that a member has stored in the table `mysql.wsrep_cluster`.

use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// A change of membership has a seqno of its own, like a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StoredView {
    pub state_uuid: Uuid,
    pub seqno: u64,
}

const UUID_LENGTH: usize = 36;
/// After the UUID, which is the key, come InnoDB's 13 bytes and the 8 of `view_id`.
const SEQNO_OFFSET: usize = UUID_LENGTH + 13 + 8;
/// InnoDB stores a signed number with this bit inverted.
const SIGN_BIT: u64 = 1 << 63;

impl StoredView {
    /// Finds the latest row in the bytes of the table's page. `None` if the page is encrypted,
    /// compressed or of another size.
    #[must_use]
    pub fn from_page(bytes: &[u8]) -> Option<Self> {
        let rows = bytes.windows(SEQNO_OFFSET + 8).filter_map(|row| {
            let stored = u64::from_be_bytes(row[SEQNO_OFFSET..].try_into().ok()?);
            Some(Self {
                state_uuid: Uuid::try_parse_ascii(&row[..UUID_LENGTH]).ok()?,
                seqno: stored.checked_sub(SIGN_BIT)?,
            })
        });
        rows.max_by_key(|view| view.seqno)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_row_of_a_real_page_is_found() {
        let uuid = "a2f2b539-0855-11f2-abc0-926646ce9f75";
        let columns = b"\0\0\0\0\0\x25\x0f\0\0\x01\x2d\x02\x33\x80\0\0\0\0\0\0\x05\
            \x80\0\0\0\0\0\x01\x07\x80\0\0\x04\x80\x02\xd1\x7f";
        let page = [b"\0\0\x10\xff\xf3", uuid.as_bytes(), columns].concat();
        let view = StoredView::from_page(&page).unwrap();
        assert_eq!((&*view.state_uuid.to_string(), view.seqno), (uuid, 263));
        assert_eq!(StoredView::from_page(&page[..60]), None);
        assert_eq!(StoredView::from_page(&[0x80; 200]), None);
    }
}

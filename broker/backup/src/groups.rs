//! Reads the positions of all groups, in few requests, since commits wait meanwhile.
